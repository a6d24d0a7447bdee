package deadletter

import (
	"context"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/mask"
)

// DetailView is a dead letter with its key, value and headers formatted for display.
type DetailView struct {
	Incident Incident           `json:"incident"`
	Key      recordview.Shown   `json:"key"`
	Value    recordview.Shown   `json:"value"`
	Headers  []recordview.Shown `json:"headers"`
	Gone     string             `json:"gone,omitempty"` // why the record is no longer in the topic
}

// detailView builds the detail view of a dead letter. It takes the error from the record, because the store may withhold it.
func detailView(ctx context.Context, v recordview.Viewer, i Incident, rec *delay.Record) DetailView {
	group := i.Group
	i.setError(v.Mask.Errors(rec))
	secrets := v.Secrets(ctx, rec)
	maskWithSecrets(v.Mask, &i, secrets)
	i.Group = group
	var hidden bool
	if i.KeyJSON, hidden = v.Key(ctx, rec.Key, rec.Headers); hidden {
		i.Key = []byte(mask.Hidden)
	}
	e := DetailView{Incident: i}
	e.Key, e.Value, e.Headers = v.ShowWith(ctx, rec, secrets)
	return e
}

// decodeKey sets i.KeyJSON, the key decoded with its schema, before an incident is shown. An incident has no record headers, so
// this works only if the schema id is at the start of the key's bytes.
func decodeKey(ctx context.Context, v recordview.Viewer, i *Incident) {
	if v.Schemas == nil {
		return
	}
	var hidden bool
	if i.KeyJSON, hidden = v.Key(ctx, i.Key, nil); hidden {
		i.Key = []byte(mask.Hidden)
	}
}
