//go:build compat

package compat

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func withNull(r *kgo.Record, header string) *kgo.Record {
	r.Headers = append(r.Headers, kgo.RecordHeader{Key: header})
	return r
}

// Version 0.2.0 dead-letters a record with a null header. Whichever version judged a record first, its outcome stays.
func TestNullHeaderDeadLetterStaysDeadAcrossVersions(t *testing.T) {
	t.Parallel()
	v020 := needRelease(t, "0.2.0")
	v100 := needRelease(t, "1.0.0")
	for name, c := range map[string]struct {
		upgraded    version
		exactlyOnce bool
	}{"exact": {current, false}, "predicted": {predicting, false}, "exactly-once": {current, true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := deploy(t, 1, "")
			if c.exactlyOnce {
				d = d.exactlyOnce()
			}
			cancel := func(key string) *kgo.Record {
				return withNull(d.record("-delay", 0, key, "delay-cancel", key), "delay-name")
			}
			var want, dead []string
			run := func(v version, pending int) {
				t.Helper()
				s := d.start(v, "run")
				want = d.deliver(want, fmt.Sprint("wave-", len(want)), 1)
				d.requireDelivered(d.name+"-dlq", dead)
				await(t, "pending records", pending, s.pending)
				if v == current {
					s.awaitProgress("exact")
				}
				require.NotContains(t, s.degraded(), "held")
				s.requireMetadataAccepted()
				s.stop()
			}

			d.produce(d.delayed(0, "pending", time.Hour), named(d.delayed(0, "survivor", time.Hour), "survivor"))
			dead = d.produce(cancel("survivor"), withNull(d.delayed(0, "old due", 0), "delay-expires-at"), withNull(d.delayed(0, "old far", time.Hour), "deliver-at"))
			run(v020, 2)

			want = append(want, d.produce(withNull(d.delayed(0, "new due", 0), "delay-expires-at"))...)
			d.produce(named(d.delayed(0, "victim", time.Hour), "victim"), cancel("victim"))
			d.produce(withNull(d.delayed(0, "new far", time.Hour), "deliver-at"), withNull(d.delayed(0, "new unnamed", time.Hour), "delay-name"))
			run(c.upgraded, 4)
			run(c.upgraded, 4)

			// The commits of 1.0.0 also list the pending records with null headers.
			listing := v100
			listing.predicts = c.upgraded.predicts
			run(listing, 4)
			run(c.upgraded, 4)
		})
	}
}

// No commit of 0.2.0 lists what it has replaced, and this one does not even say how far the log was read.
func TestPerKeyScopeRevivesNoReplacedRecordAfterUpgrade(t *testing.T) {
	t.Parallel()
	v020 := needRelease(t, "0.2.0")
	d := deploy(t, 1, "")
	remind := func(key string) *kgo.Record { return named(d.delayed(0, key, time.Hour), "reminder") }
	d.produce(d.delayed(0, "pending", time.Hour), remind("replaced"), remind("stranger"))
	s := d.start(v020, "run")
	await(t, "offsets read", 3, s.position)
	s.stop()

	d = d.with("-delay]}", "-delay], names: key}")
	s = d.start(current, "run")
	await(t, "offsets read", 3, s.position)
	d.produce(remind("ann"), remind("bob"))
	await(t, "offsets read", 5, s.position)
	require.Equal(t, 4, s.pending())
	s.stop()
}

func (s *server) position() (n int64) {
	for _, p := range s.status().Partitions {
		n += p.Position
	}
	return n
}
