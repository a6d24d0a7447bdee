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
	eachDelivery(t, only("0.2.0"), 1, keepNullHeaderOutcomes)
}

// The commits of 1.0.0 also list the pending records with null headers.
func TestNullHeaderRecordsStayPendingAfterSecondUpgrade(t *testing.T) {
	eachProgress(t, keepNullHeaderOutcomes)
}

func keepNullHeaderOutcomes(t *testing.T, d *deployment, release version) {
	cancel := func(key string) *kgo.Record {
		return withNull(d.record("-delay", 0, key, "delay-cancel", key), "delay-name")
	}
	var want, dead []string
	run := func(v version, pending int) {
		t.Helper()
		s := d.start(v, "run")
		want = d.deliver(want, fmt.Sprint("wave-", len(want)), 1)
		d.requireDelivered(d.name+"-dlq", dead)
		s.awaitUnheld(pending)
		if v == current {
			s.awaitProgress("exact")
		}
		s.stop()
	}
	upgrade := func(v version) {
		want = append(want, d.produce(withNull(d.delayed(0, "new due", 0), "delay-expires-at"))...)
		d.produce(named(d.delayed(0, "victim", time.Hour), "victim"), cancel("victim"))
		d.produce(withNull(d.delayed(0, "new far", time.Hour), "deliver-at"), withNull(d.delayed(0, "new unnamed", time.Hour), "delay-name"))
		run(v, 4)
	}

	d.stored(release, func() {
		d.produce(d.delayed(0, "pending", time.Hour), named(d.delayed(0, "survivor", time.Hour), "survivor"))
		dead = d.produce(cancel("survivor"), withNull(d.delayed(0, "old due", 0), "delay-expires-at"), withNull(d.delayed(0, "old far", time.Hour), "deliver-at"))
		run(otherRelease(t, "0.2.0"), 2)
		if release.since("1.0.0") {
			upgrade(release)
		}
	}, &want, &dead)
	if release.since("1.0.0") {
		run(current, 4)
	} else {
		upgrade(current)
	}
	run(current, 4)
}

// No commit of 0.2.0 lists what it has replaced, and this one does not even say how far the log was read.
func TestPerKeyScopeRevivesNoReplacedRecordAfterUpgrade(t *testing.T) {
	eachRelease(t, only("0.2.0"), func(t *testing.T, v020 version) {
		d := v020.deploy(t, 1, "")
		remind := func(key string) *kgo.Record { return named(d.delayed(0, key, time.Hour), "reminder") }
		d.stored(v020, func() {
			d.produce(d.delayed(0, "pending", time.Hour), remind("replaced"), remind("stranger"))
			s := d.start(v020, "run")
			await(t, "offsets read", 3, s.position)
			s.stop()
		})

		d = d.with("-delay]}", "-delay], names: key}")
		s := d.start(current, "run")
		await(t, "offsets read", 3, s.position)
		d.produce(remind("ann"), remind("bob"))
		await(t, "offsets read", 5, s.position)
		require.Equal(t, 4, s.pending())
		s.stop()
	})
}

func (s *server) position() (n int64) {
	for _, p := range s.status().Partitions {
		n += p.Position
	}
	return n
}
