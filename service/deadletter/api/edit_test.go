package api

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/store"
	"delay-scheduler/service/http/httpapi"
)

// editable is an incident store with three dead letters, and brokers that keep what is sent.
type editable struct {
	calm
	t      *testing.T
	file   string
	fail   error // of the next transaction
	sent   []delay.Outgoing
	commit []deadletter.Checkpoint
}

func newEditable(t *testing.T) *editable {
	x := &editable{t: t, file: filepath.Join(t.TempDir(), "dead-letters.db")}
	s, err := store.Open(t.Context(), store.Options{URL: x.file}, zap.NewNop())
	require.NoError(t, err)
	log := deadletter.Log{Cluster: "c", TopicID: offset.TopicID{7}, Topic: first.Topic}
	page := deadletter.Page{Log: log, From: -1, Next: 3}
	for n := range int64(3) {
		page.Incidents = append(page.Incidents, deadletter.NewIncident(log, letter(n)))
	}
	_, err = s.Add(t.Context(), []deadletter.Page{page})
	require.NoError(t, errors.Join(err, s.Close()))
	return x
}

// process opens the store as a new process would, a minute after the one before.
func (x *editable) process(later int, edits bool, mask ...string) deadletter.Operations {
	now := func() time.Time { return noon.Add(time.Duration(later) * time.Minute) }
	s, err := store.Open(x.t.Context(), store.Options{URL: x.file, Now: now}, zap.NewNop())
	require.NoError(x.t, err)
	o := deadletter.Options{ReplayerOptions: deadletter.ReplayerOptions{Now: now, Edits: edits, Prechecks: true}, Mask: mask}
	ops := deadletter.NewOperations(o, s, deadletter.Cluster{Records: x, Topics: x, Outlets: x}, zap.NewNop())
	x.t.Cleanup(func() { require.NoError(x.t, ops.Close()) })
	return ops
}

func (x *editable) Open(string) (deadletter.Producer, error)             { return x, nil }
func (x *editable) Own(context.Context) ([]deadletter.Checkpoint, error) { return x.commit, nil }

// Send fails with x.fail. ErrReplaced comes after the commit, which leaves the store as a crash at that point would.
func (x *editable) Send(_ context.Context, records []delay.Outgoing, m deadletter.Checkpoint) error {
	err := x.fail
	if x.fail = nil; err == nil || errors.Is(err, deadletter.ErrReplaced) {
		x.sent, x.commit = append(x.sent, records...), []deadletter.Checkpoint{m}
	}
	return err
}

func (x *editable) storedRequest() (request string) {
	db, err := sql.Open("sqlite", x.file)
	require.NoError(x.t, err)
	defer db.Close()
	require.NoError(x.t, db.QueryRowContext(x.t.Context(), "select request from replay").Scan(&request))
	return request
}

func editRequest() deadletter.Request {
	return deadletter.Request{
		Filter: deadletter.Filter{Positions: []delay.Position{{Topic: first.Topic, Offset: 1}}}, By: "anna",
		Edit: &deadletter.Edit{Value: new(`{"amount":"***","currency":"EUR"}`), Headers: map[string]string{"type": "v2"}},
	}
}

func (x *editable) requireEditSent(id string) {
	x.t.Helper()
	require.Len(x.t, x.sent, 1)
	require.JSONEq(x.t, `{"amount":1290,"currency":"EUR"}`, string(x.sent[0].Value))
	require.Equal(x.t, "v2", string(delay.Find(x.sent[0].Headers, "type")))
	require.Equal(x.t, id, string(delay.Find(x.sent[0].Headers, delay.HeaderReplayEdited)))
}

func TestReplaySendsPreviewedEditAndKeepsItInReplayHistory(t *testing.T) {
	x := newEditable(t)
	ops := remote(t, x.process(0, true, "amount"))
	want := []deadletter.Difference{{Field: "value.currency", Change: "added", After: `"EUR"`}, {Field: "header type", Change: "added", After: "v2"}}
	plan, err := ops.Plan(t.Context(), editRequest())
	require.NoError(t, err)
	require.Equal(t, want, plan.Differences)
	require.Empty(t, x.sent)

	done, err := ops.Replay(t.Context(), editRequest(), nil)
	require.NoError(t, err)
	_, err = ops.Replay(t.Context(), editRequest(), nil) // The dead letter is no longer open.
	require.NoError(t, err)
	x.requireEditSent(done.ID)

	kept, err := ops.ReplayOf(t.Context(), done.ID)
	require.NoError(t, err)
	require.Equal(t, deadletter.Request{Filter: editRequest().Filter, By: "anna"}, kept.Request)
	require.Equal(t, []deadletter.EditedRecord{{Position: kept.Request.Filter.Positions[0], Differences: want}}, kept.Edits)

	kept, err = x.process(1, false, "currency").ReplayOf(t.Context(), done.ID)
	require.NoError(t, err)
	require.Equal(t, "***", kept.Edits[0].Differences[0].After, "a later mask applies to the history")
	require.Empty(t, kept.Request.Sealed.Patch)
}

func TestInvalidOrUnauthorizedEditIsRefused(t *testing.T) {
	x := newEditable(t)
	_, err := x.process(0, false).Replay(t.Context(), editRequest(), nil)
	require.ErrorContains(t, err, "dead_letters.allow_edits")

	ops := x.process(0, true, "amount")
	for why, change := range map[string]func(*deadletter.Request){
		"exactly one position": func(r *deadletter.Request) { r.Filter = deadletter.Filter{} },
		"changes nothing":      func(r *deadletter.Request) { r.Edit = &deadletter.Edit{Value: new(`{"amount":"***"}`)} },
		"cannot be edited":     func(r *deadletter.Request) { r.Edit.RemoveHeaders = []string{"original-topic"} },
	} {
		r := editRequest()
		change(&r)
		_, err := ops.Replay(t.Context(), r, nil)
		require.ErrorIs(t, err, deadletter.ErrRequest)
		require.ErrorContains(t, err, why)
	}

	server := New(ops, Options{Admits: admits}, zap.NewNop())
	viewer := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		server.ServeHTTP(w, httpapi.WithIdentity(r, httpapi.Identity{Role: httpapi.Viewer}))
	})
	for code, h := range map[string]http.Handler{"read_only": viewer, "no_token": New(ops, Options{}, zap.NewNop())} {
		web := httptest.NewServer(h)
		for _, path := range []string{"/plan", "/replays"} {
			_, _, body := send(t, "POST", web.URL+Base+path, token, `{"filter":{"positions":["payments-dlq/0/1"]},"by":"anna","edit":{"headers":{"a":"b"}}}`)
			require.Contains(t, body, `"code":"`+code+`"`)
		}
		web.Close()
	}
	require.Empty(t, x.sent)
}

func TestResumedReplaySendsEditedRecordOnce(t *testing.T) {
	for _, failure := range []error{deadletter.ErrStuck, deadletter.ErrReplaced} {
		x := newEditable(t)
		x.fail = failure
		half, err := x.process(0, true, "amount").Replay(t.Context(), editRequest(), nil)
		require.ErrorIs(t, err, failure)
		require.Contains(t, x.storedRequest(), "exit 1", "older releases must not send the original")

		_, err = x.process(1, false).Resume(t.Context(), half.ID, false, nil)
		require.ErrorContains(t, err, "dead_letters.allow_edits")
		done, err := x.process(2, true).Resume(t.Context(), half.ID, false, nil) // without the mask
		require.NoError(t, err)
		require.Equal(t, []any{deadletter.ReplayDone, int64(1), int64(1)}, []any{done.State, done.Sent, done.Edited})
		x.requireEditSent(half.ID)
	}
}

// answers returns a precheck that gives one answer to each record.
func answers(lines ...string) string {
	return fmt.Sprintf(`for a in '%s'; do read -r line; printf '%%s\n' "$a"; done`, strings.Join(lines, "' '"))
}

func TestValidationScriptCanEditRecordsBeforeReplay(t *testing.T) {
	x := newEditable(t)
	r := deadletter.Request{By: "anna", Precheck: answers(
		`{"ok":true,"value":"echoed"}`, `{"edit":{"headers":{"replay-count":"0"}}}`,
		`{"edit":{"value_json":{"amount":1290,"currency":"EUR"},"headers":{"type":"v2"}}}`)}
	off, err := x.process(0, false).Replay(t.Context(), r, nil)
	require.ErrorContains(t, err, "dead_letters.allow_edits")
	require.Equal(t, deadletter.ReplayStopped, off.State)
	require.Empty(t, x.sent)

	ops := x.process(1, true, "amount")
	done, err := ops.Resume(t.Context(), off.ID, false, nil)
	require.NoError(t, err)
	require.Equal(t, []int64{2, 1, 1}, []int64{done.Sent, done.Skipped, done.Edited})
	require.Len(t, done.Edits[0].Differences, 2)
	require.Equal(t, letter(0).Value, x.sent[0].Value)
	require.Nil(t, delay.Find(x.sent[0].Headers, delay.HeaderReplayEdited))
	x.sent = x.sent[1:]
	x.requireEditSent(done.ID)
	skipped, err := ops.Get(t.Context(), delay.Position{Topic: first.Topic, Offset: 1})
	require.NoError(t, err)
	require.Equal(t, deadletter.Open, skipped.State)
	require.Contains(t, skipped.Note, "header replay-count: it belongs to the scheduler")
}

func TestApprovedRecordIsNeverSentWithoutItsEdit(t *testing.T) {
	x := newEditable(t)
	r := deadletter.Request{By: "anna", Precheck: answers(`{"ok":false}`, `{"ok":false}`,
		`{"ok":true,"edit":{"value_json":{"amount":1290,"currency":"EUR"},"headers":{"type":"v2"}}}`)}
	off, err := x.process(0, false).Replay(t.Context(), r, nil)
	require.Empty(t, x.sent)
	require.ErrorContains(t, err, "dead_letters.allow_edits")

	done, err := x.process(1, true).Resume(t.Context(), off.ID, false, nil)
	require.NoError(t, err)
	x.requireEditSent(done.ID)
}

func TestSensitiveFieldsAreRedactedInValidationScriptOutput(t *testing.T) {
	for _, command := range []string{
		"cat", answers("amount=1290"), `echo 'bad amount: 1290' >&2; exit 1`, answers(`{"ok":false,"reason":"amount=1290"}`, `{"ok":true}`, `{"ok":true}`),
	} {
		ops := newEditable(t).process(0, true, "amount")
		done, err := ops.Replay(t.Context(), deadletter.Request{By: "anna", Precheck: command}, nil)
		stored, storeErr := ops.ReplayOf(t.Context(), done.ID)
		require.NoError(t, storeErr)
		skipped, storeErr := ops.Get(t.Context(), delay.Position{Topic: first.Topic})
		require.NoError(t, storeErr)
		require.Contains(t, stored.Why+skipped.Note, "precheck", command)
		require.NotContains(t, fmt.Sprint(err, stored.Why, skipped.Note), "1290", command)
	}
}

func TestReplaySplitsBatchIfValidationScriptEnlargesRecords(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-integration")
	}
	x := newEditable(t)
	x.fail = deadletter.ErrStuck
	ops := x.process(0, true)
	large := `while read -r line; do printf '{"edit":{"value_base64":"'; head -c 12000000 /dev/zero | tr '\0' A; echo '"}}'; done`
	half, err := ops.Replay(t.Context(), deadletter.Request{By: "anna", Precheck: large}, nil)
	require.ErrorIs(t, err, deadletter.ErrStuck)
	x.fail = deadletter.ErrReplaced
	_, err = ops.Resume(t.Context(), half.ID, false, nil)
	require.ErrorIs(t, err, deadletter.ErrReplaced)
	require.Len(t, x.sent, 2)

	done, err := x.process(1, true).Resume(t.Context(), half.ID, false, nil)
	require.NoError(t, err)
	require.Len(t, x.sent, 3)
	require.Equal(t, []int64{3, 3}, []int64{done.Sent, done.Edited}, "a record that is edited again counts once")
}
