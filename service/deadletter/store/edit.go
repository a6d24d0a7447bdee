package store

import (
	"context"
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

// editGuard is a shell command that always fails. A replay of an edited record stores it, followed by the edit in Base64, as
// its per-record check command (Request.Precheck). That is how an edit is stored, and how it is recognised when it is read.
// Do not change the text.
const editGuard = `echo 'this replay sends an edited record: resume it with a release after 0.2.0' >&2; exit 1 # edit `

// storedRequest is the JSON in the SQL column replay.request. A row may lack any field beside the embedded Request.
type storedRequest struct {
	deadletter.Request
	Resumes  int64         `json:"resumes,omitempty"`
	Edits    precheckEdits `json:"edits,omitzero"`
	Merges   merges        `json:"merges,omitzero"`
	Recovery recovery      `json:"recovery,omitzero"`

	Skipped deadletter.StaleCounts `json:"skipped,omitzero"`
}

// precheckEdits is the stored history of the records that the user's precheck command has edited during one replay.
type precheckEdits struct {
	Count   int64                     `json:"count"`
	Below   map[int64]int64           `json:"below"` // by the partition's row id: the edited records below this offset are already in Count
	Records []deadletter.EditedRecord `json:"records"`
}

func (s storedRequest) encode() (string, error) {
	if s.Sealed != nil {
		sealed, err := json.Marshal(s.Sealed)
		if err != nil {
			return "", err
		}
		s.Precheck = editGuard + base64.StdEncoding.EncodeToString(sealed)
	}
	text, err := json.Marshal(s)
	return string(text), err
}

// decodeRequest fills in a replay from the column replay.request.
func (a *storedReplay) decodeRequest(text []byte) error {
	var s storedRequest
	if err := json.Unmarshal(text, &s); err != nil {
		return err
	}
	a.Request = s.Request
	a.Resumes = s.Resumes
	a.edits = s.Edits
	a.Edited = s.Edits.Count
	a.Edits = s.Edits.Records
	a.merges = s.Merges
	a.Merged = s.Merges.Sent
	a.recovery = s.Recovery
	a.StaleCounts = s.Skipped
	if a.Left > 0 {
		a.MayRepeat = s.Recovery.MayRepeat
	}
	// Decode the operator's edit, which is stored inside Precheck. If it is unreadable, leave Precheck as it is: that command
	// always fails, so the unedited record is never sent.
	if encoded, ok := strings.CutPrefix(s.Precheck, editGuard); ok {
		var e deadletter.SealedEdit
		if sealed, err := base64.StdEncoding.DecodeString(encoded); err == nil && json.Unmarshal(sealed, &e) == nil {
			a.Request.Precheck = ""
			a.Request.Sealed = &e
			a.Edited = 1
			a.Edits = []deadletter.EditedRecord{e.Record}
		}
	}
	return nil
}

func (a *storedReplay) saveRequest(ctx context.Context, t *txn) error {
	request, err := storedRequest{a.Request, a.Resumes, a.edits, a.merges, a.recovery, a.StaleCounts}.encode()
	if err == nil {
		_, err = do(ctx, t, sqlf("update replay set request = ? where id = ?", request, a.id))
	}
	return err
}

// Edited implements deadletter.Journal.
func (s *Store) Edited(ctx context.Context, id string, log deadletter.Log, records []deadletter.EditedRecord) error {
	return s.write(ctx, "record a replay's edits", func(t *txn) error {
		a, err := loadReplay(ctx, t, id)
		if err != nil {
			return err
		}
		partition, _, err := position(ctx, t, log)
		if err != nil {
			return err
		}
		a.edits.add(partition, records)
		return a.saveRequest(ctx, t)
	})
}

// add adds edited records of one partition to the history, and counts each record only once. Repeats occur because a resumed
// replay runs the precheck command again on the records that were not sent.
func (e *precheckEdits) add(partition int64, records []deadletter.EditedRecord) {
	if e.Below == nil {
		e.Below = map[int64]int64{}
	}
	for _, r := range records {
		if r.Position.Offset >= e.Below[partition] {
			e.Count++
			e.Below[partition] = r.Position.Offset + 1
		}
		switch i := slices.IndexFunc(e.Records, func(known deadletter.EditedRecord) bool { return known.Position == r.Position }); {
		case len(r.Differences) == 0:
		case i >= 0:
			e.Records[i] = r
		case len(e.Records) < deadletter.MaxEditedRecords:
			e.Records = append(e.Records, r)
		}
	}
}

// EditedBefore implements deadletter.Store.
func (s *Store) EditedBefore(ctx context.Context, visit func(log deadletter.Log, offset int64, certain bool)) error {
	return s.read(ctx, "look up earlier edits", func(t *txn) error {
		// The patterns only spare the decoding of most requests.
		names, err := all(ctx, t, sqlf(`select name from replay where request like '%# edit %' or request like '%"edits":%'`), scanName)
		if err != nil || len(names) == 0 {
			return err
		}
		logs, err := logsByID(ctx, t)
		if err != nil {
			return err
		}
		for _, name := range names {
			a, err := loadReplay(ctx, t, name)
			if err == nil {
				err = a.visitEdited(ctx, t, logs, visit)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func (a *storedReplay) visitEdited(ctx context.Context, t *txn, logs map[int64]deadletter.Log, visit func(deadletter.Log, int64, bool)) error {
	listed := map[delay.Position]bool{}
	var offsets []int64
	for _, e := range a.Edits {
		listed[e.Position] = true
		offsets = append(offsets, e.Position.Offset)
	}
	hasUnlisted := a.Edited > int64(len(a.Edits))
	q := sqlf("select log, off from item where replay = ?", a.id)
	if !hasUnlisted {
		q.add(" and log in (select log from share where replay = ?) and off in "+ids(offsets), a.id)
	}
	_, err := all(ctx, t, q, func(row *sql.Rows) (_ struct{}, err error) {
		var id, offset int64
		err = row.Scan(&id, &offset)
		log := logs[id]
		certain := listed[delay.Position{Topic: log.Topic, Partition: log.Partition, Offset: offset}]
		if err == nil && (certain || hasUnlisted) {
			visit(log, offset, certain)
		}
		return struct{}{}, err
	})
	return err
}
