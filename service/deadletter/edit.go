package deadletter

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter/internal/edit"
	"delay-scheduler/service/deadletter/internal/refetch"
)

// Edit changes the value or the headers of a dead letter before it is replayed. The Request must select exactly one record.
type Edit struct {
	// Value is the new record value. If the old value is JSON or has a schema, Value is an edited copy of the JSON that
	// Operations.Show returns. A field that is left as "***" keeps its original content.
	Value         *string           `json:"value,omitempty"`
	Headers       map[string]string `json:"headers,omitempty"` // the headers to add or replace
	RemoveHeaders []string          `json:"remove_headers,omitempty"`
}

// Difference is one field, line or header that an edit changes.
type Difference = edit.Difference

// EditedRecord is the entry in a replay's history for one edited dead letter: its position and what was changed.
type EditedRecord struct {
	Position    delay.Position `json:"position"`
	Differences []Difference   `json:"differences"`
	More        int            `json:"more,omitempty"` // how many further differences were left out of Differences
}

// These constants limit how much is stored about the edits of one replay, because replays are never deleted from the store.
const (
	// MaxEditedRecords is the most records in Replay.Edits.
	MaxEditedRecords = 10
	maxDifferences   = 20
	maxDifference    = 200
)

// SealedEdit is an Edit in the form in which it is stored with its replay: a summary of the changes, and the
// encrypted new content.
type SealedEdit struct {
	Record EditedRecord `json:"record"`
	// Patch holds the new value and headers, encrypted with a key that is derived from the original dead letter. The store
	// deletes Patch once the replay is done.
	Patch []byte `json:"patch,omitempty"`
}

// Draft holds the masked value and headers of a dead letter, for an operator to edit.
type Draft = edit.Draft

// Drafter supplies the content of the form in which an operator edits a dead letter.
type Drafter interface {
	// CanEdit reports whether editing is configured.
	CanEdit() bool
	Draft(ctx context.Context, p delay.Position) (Draft, error)
}

// ErrSchemas reports that an edit or a filter by content needs the Schema Registry, which gave no usable response.
var ErrSchemas = edit.ErrUnavailable

var (
	errEditsOff  = fmt.Errorf("%w: editing is off: set dead_letters.allow_edits to true", ErrRequest)
	errEditStore = fmt.Errorf("%w: an edit is kept in the history, so it needs the incident store and does not work with --scan", ErrRequest)
	errEditOne   = fmt.Errorf("%w: an edit is for one dead letter: give exactly one position, such as orders-dlq/0/42, and no precheck", ErrRequest)
	errNoChange  = fmt.Errorf("%w: the edit changes nothing: change the value or a header, or replay without an edit", ErrRequest)
)

// checkEdits fails unless this Replayer may send edited records.
func (r *Replayer) checkEdits() error {
	if !r.opts.Edits {
		return errEditsOff
	}
	if !r.hasStore() {
		return errEditStore
	}
	return nil
}

// CanEdit implements Drafter.
func (d *storeOperations) CanEdit() bool { return d.replayer.checkEdits() == nil }

// Draft implements Drafter.
func (d *storeOperations) Draft(ctx context.Context, p delay.Position) (Draft, error) {
	rec, err := d.readForEdit(ctx, p)
	if err != nil {
		return Draft{}, err
	}
	return d.replayer.editor.Draft(ctx, rec.Value, rec.Headers), nil
}

func (d *storeOperations) readForEdit(ctx context.Context, p delay.Position) (*delay.Record, error) {
	if err := d.replayer.checkEdits(); err != nil {
		return nil, err
	}
	i, err := d.store.Get(ctx, p)
	if err != nil {
		return nil, err
	}
	var found *delay.Record
	gone := refetch.WhyRecreated
	recreated, err := d.cluster.recreated(ctx, i.Log())
	if err == nil && !recreated {
		found, gone, err = d.cluster.readOne(ctx, i.Log(), p.Offset, showTimeout)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", p, brokerError{err})
	}
	if found != nil {
		if found, gone, err = d.replayer.originals(p.Topic, showTimeout).restore(ctx, found); err != nil {
			return nil, err
		}
	}
	if gone != "" {
		return nil, fmt.Errorf("%w: cannot edit %s: %s", ErrRequest, p, gone)
	}
	if _, err := (delay.Replay{}).Make(found); err != nil {
		return nil, fmt.Errorf("%w: cannot edit %s: %w", ErrRequest, p, err)
	}
	return found, nil
}

// sealEdit validates the operator's edit (r.Edit) against the dead letter, and replaces it with its encrypted form (r.Sealed).
// It returns what the edit changes, or nil if the request has no edit.
func (d *storeOperations) sealEdit(ctx context.Context, r *Request) ([]Difference, error) {
	r.Sealed = nil
	if r.Edit == nil {
		return nil, nil
	}
	if len(r.Filter.Positions) != 1 || r.Filter.Positions[0].Offset < 0 || r.Precheck != "" {
		return nil, errEditOne
	}
	at := r.Filter.Positions[0]
	rec, err := d.readForEdit(ctx, at)
	if err != nil {
		return nil, err
	}
	change := edit.Change{Text: r.Edit.Value, Set: r.Edit.Headers, Remove: r.Edit.RemoveHeaders}
	patch, found, err := d.replayer.editor.Prepare(ctx, rec.Value, rec.Headers, &change)
	if _, refused := errors.AsType[edit.Refusal](err); refused {
		return nil, fmt.Errorf("%w: %w", ErrRequest, err)
	}
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, errNoChange
	}
	r.Edit = nil
	r.Sealed = &SealedEdit{Record: editedRecord(at, found)}
	r.Sealed.Patch, err = patch.Seal(rec)
	return found, err
}

// editedRecord builds the history entry for an edited dead letter. It limits the number and the length of the listed changes.
func editedRecord(at delay.Position, all []edit.Difference) EditedRecord {
	r := EditedRecord{Position: at, More: max(len(all)-maxDifferences, 0)}
	for _, d := range all[:len(all)-r.More] {
		r.Differences = append(r.Differences, d.Clip(maxDifference))
	}
	return r
}

// maskReplay hides sensitive values in a replay's filter and list of edits. The edits were masked when they were stored, but the
// configured mask may have changed since.
func (d *storeOperations) maskReplay(r Replay) Replay {
	r.Why = maskStoredNote(d.mask, r.Why)
	r.Request.Precheck = maskStoredNote(d.mask, r.Request.Precheck)
	r.Request.Filter = maskFilter(d.mask, r.Request.Filter)
	r.Edits = slices.Clone(r.Edits)
	for n := range r.Edits {
		all := slices.Clone(r.Edits[n].Differences)
		for i := range all {
			all[i] = all[i].Masked(d.mask)
		}
		r.Edits[n].Differences = all
	}
	return r
}
