package deadletter

import "context"

const (
	warnEdited      = "Records that were edited for an earlier replay, and are now sent as the original unless you edit them again"
	warnMaybeEdited = "Records that an earlier precheck may have edited, and that are now sent as the original unless you edit them again"
)

// noteEarlierEdits warns of dead letters whose edit does not apply, because the store keeps none after its replay.
func (v *review) noteEarlierEdits(ctx context.Context, store Store) error {
	if v.req.Sealed != nil {
		return nil
	}
	type place struct {
		log    int32
		offset int64
	}
	sent := map[place]*reviewed{}
	for n := range v.letters {
		if l := &v.letters[n]; l.turn == thisReplay && l.timing != notSent {
			sent[place{l.log, l.offset}] = l
		}
	}
	warnings := map[*reviewed]string{}
	err := store.EditedBefore(ctx, func(log Log, offset int64, certain bool) {
		id, known := v.logIDs[log]
		switch l := sent[place{id, offset}]; {
		case !known || l == nil:
		case certain:
			warnings[l] = warnEdited
		case warnings[l] == "":
			warnings[l] = warnMaybeEdited
		}
	})
	for l, warning := range warnings {
		v.note(warning, l)
	}
	return err
}
