package store

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

const (
	oldAddress = "old@example.org"
	newAddress = "new@example.org"
)

// about puts an address in an incident's key and message.
func about(address string) func(*deadletter.Incident) {
	return func(i *deadletter.Incident) {
		i.Key = []byte(address)
		i.Message = "no account for " + address
	}
}

// aged makes an incident old enough for expireAged.
func aged(i *deadletter.Incident) { i.Died = start.Add(-2 * time.Hour) }

func expireAged(t *testing.T, s *Store) {
	t.Helper()
	_, err := s.Expire(t.Context(), start.Add(-time.Hour), 1000)
	require.NoError(t, err)
	requireRight(t, s)
}

// expireWithoutErasing deletes incidents, and leaves their quotations in the store.
func expireWithoutErasing(t *testing.T, s *Store) {
	t.Helper()
	require.NoError(t, s.write(t.Context(), "expire", func(tx *txn) error {
		log, _, err := position(t.Context(), tx, ordersLog)
		require.NoError(t, err)
		old, err := all(t.Context(), tx, sqlf("select off from incident where died < ?", millis(start.Add(-time.Hour))), number)
		require.NoError(t, err)
		return deleteIncidents(t.Context(), tx, log, old)
	}))
}

// eachExpiry runs a test on both databases, with incidents that expire now and with some that expired before an upgrade.
func eachExpiry(t *testing.T, test func(t *testing.T, s *Store, expire func())) {
	t.Run("running", func(t *testing.T) {
		each(t, func(t *testing.T, d testDB) {
			s := d.open(t)
			expireAged(t, s) // The sweep is now over.
			test(t, s, func() { expireAged(t, s) })
		})
	})
	t.Run("upgraded", func(t *testing.T) {
		each(t, func(t *testing.T, d testDB) {
			s := d.open(t)
			test(t, s, func() {
				expireWithoutErasing(t, s)
				expireAged(t, s)
			})
		})
	})
}

func samples(t *testing.T, s *Store) map[string]int {
	t.Helper()
	groups, err := s.Groups(t.Context(), deadletter.Filter{}, nil)
	require.NoError(t, err)
	counts := map[string]int{}
	for _, g := range groups {
		counts[g.Sample]++
	}
	return counts
}

func TestSampleExpiresWithItsIncident(t *testing.T) {
	eachExpiry(t, func(t *testing.T, s *Store, expire func()) {
		const groups = sweepBatch + 1
		var incidents []deadletter.Incident
		for n := range int64(groups) {
			kind := func(i *deadletter.Incident) {
				i.Class = fmt.Sprint("Class", n)
				if n%2 == 0 { // The sample of the scheduler's own refusal is its detail.
					i.Reason = delay.ReasonMalformedHeader
					i.Detail = i.Message
					i.Message = "an earlier error"
				}
			}
			incidents = append(incidents, died("orders-dlq", 2*n, about(oldAddress), kind, aged), died("orders-dlq", 2*n+1, about(newAddress), kind))
		}
		add(t, s, incidents...)
		want := list(t, s, deadletter.Filter{Text: newAddress})
		expire()
		require.Equal(t, map[string]int{"no account for " + newAddress: groups}, samples(t, s))
		require.Equal(t, want, list(t, s, deadletter.Filter{}))
	})
}

func TestSampleStaysWhileAnotherIncidentHasIt(t *testing.T) {
	eachExpiry(t, func(t *testing.T, s *Store, expire func()) {
		add(t, s, died("orders-dlq", 0, about(oldAddress), aged), died("orders-dlq", 1, about(oldAddress)), died("orders-dlq", 2, about(newAddress)))
		want := list(t, s, deadletter.Filter{})[:2]
		expire()
		require.Equal(t, map[string]int{"no account for " + oldAddress: 1}, samples(t, s))
		require.Equal(t, want, list(t, s, deadletter.Filter{}))
	})
}

func addressEdit(at int64, address string) deadletter.EditedRecord {
	r := editAt(at)
	r.Differences = []deadletter.Difference{{Field: "value.to", Change: "changed", Before: address, After: address}}
	return r
}

func stoppedReplay(t *testing.T, s *Store, id string, r deadletter.Request, why string) {
	t.Helper()
	_, err := s.Begin(t.Context(), id, r, 3)
	require.NoError(t, err)
	_, err = s.End(t.Context(), id, 0, deadletter.ReplayStopped, why)
	require.NoError(t, err)
}

func replayNamed(t *testing.T, s *Store, id string) deadletter.Replay {
	t.Helper()
	r, err := s.Replay(t.Context(), id)
	require.NoError(t, err)
	return r
}

func TestReplayQuotesOnlyRecordsThatHaveAnIncident(t *testing.T) {
	eachExpiry(t, func(t *testing.T, s *Store, expire func()) {
		add(t, s, died("orders-dlq", 0, about(oldAddress), aged), died("orders-dlq", 1, about(newAddress)))
		stoppedReplay(t, s, "both", deadletter.Request{Filter: deadletter.Filter{Text: "account"}, Precheck: "./fix"}, "")
		require.NoError(t, s.Edited(t.Context(), "both", ordersLog, []deadletter.EditedRecord{addressEdit(0, oldAddress), addressEdit(1, newAddress)}))
		for at, address := range []string{oldAddress, newAddress} {
			f := deadletter.Filter{Key: &address, Text: address}
			sealed := &deadletter.SealedEdit{Record: addressEdit(int64(at), address), Patch: []byte{1}}
			stoppedReplay(t, s, fmt.Sprint("checked", at), deadletter.Request{Filter: f, Precheck: "./check", By: "operator"}, "stderr: "+address)
			stoppedReplay(t, s, fmt.Sprint("edited", at), deadletter.Request{Filter: f, Sealed: sealed}, "stopped by operator")
		}
		kept := []deadletter.Replay{replayNamed(t, s, "checked1"), replayNamed(t, s, "edited1")}
		expire()

		for _, r := range kept {
			require.Equal(t, r, replayNamed(t, s, r.ID))
		}
		both := replayNamed(t, s, "both")
		require.Equal(t, []deadletter.EditedRecord{addressEdit(0, erased), addressEdit(1, newAddress)}, both.Edits)
		require.Equal(t, "account", both.Request.Filter.Text)
		checked := replayNamed(t, s, "checked0")
		require.Equal(t, deadletter.Request{Filter: deadletter.Filter{Key: new(erased), Text: erased}, Precheck: "./check", By: "operator"}, checked.Request)
		require.Equal(t, erased, checked.Why)
		edited := replayNamed(t, s, "edited0")
		require.Equal(t, &deadletter.SealedEdit{Record: addressEdit(0, erased)}, edited.Request.Sealed)
		require.Equal(t, "stopped by operator", edited.Why)
		require.Zero(t, edited.Left)
	})
}

func TestKeyOfReplayThatSelectedNothingExpires(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		stoppedReplay(t, s, "r", deadletter.Request{Filter: deadletter.Filter{Key: new(oldAddress)}}, "")
		expireAged(t, s)
		require.Equal(t, oldAddress, *replayNamed(t, s, "r").Request.Filter.Key)
		d.pass(sweepInterval)
		_, err := s.Expire(t.Context(), start.Add(time.Hour), 1000)
		require.NoError(t, err)
		_, err = s.Replay(t.Context(), "r")
		require.ErrorIs(t, err, deadletter.ErrUnknown)
	})
}

func TestSQLiteOverwritesExpiredIncident(t *testing.T) {
	d := testDB{filepath.Join(t.TempDir(), "incidents.db"), &clock{start}}
	s := d.open(t)
	add(t, s, died("orders-dlq", 0, about(oldAddress), aged), died("orders-dlq", 1, about(newAddress)))
	expireAged(t, s)
	require.NoError(t, s.Close())
	file, err := os.ReadFile(d.url)
	require.NoError(t, err)
	require.Positive(t, bytes.Count(file, []byte(newAddress)))
	require.Zero(t, bytes.Count(file, []byte(oldAddress)))
}
