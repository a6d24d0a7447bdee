package state

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/tenant"
	"delay-scheduler/internal/testing/testkafka"
)

func TestTenantAndTargetArePausedIndependently(t *testing.T) {
	d := NewDecisions()
	for _, e := range []Entry{pauseOf("a"), pauseOf("a/x"), pauseOf("a/x"), pauseOf("a/y/z"), pauseOf("b/x"), {Target: "b/x"}, {Target: "b/y"}} {
		d.Apply(e)
	}
	require.Equal(t, pausesOf("a"), d.Pauses)
	_, paused := d.Of("a-b/c-redelivery")
	require.False(t, paused, "a tenant is not a redelivery topic")

	d.Apply(Entry{Target: "a"})
	require.True(t, d.Tenants.Paused("a", "y/z"))
	require.False(t, d.Tenants.Paused("b", "x"))
	counts, total := d.Tenants.Counts()
	require.Equal(t, map[string]int{"a": 2}, counts)
	require.Equal(t, 2, total)
	require.Zero(t, testing.AllocsPerRun(10, func() { d.Tenants.Paused("a", "x") }))
}

func (f *fixture) pausedTenants() []string {
	d, err := f.Decisions(f.t.Context())
	require.NoError(f.t, err)
	return slices.Sorted(maps.Keys(maps.Collect(d.Tenants.All)))
}

func TestCheckpointLeadsToEveryPausedTenant(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		f := newFixture(t, b)
		f.write(pauseOf("a/ended"), pauseOf("a/ended-later"), pauseOf("a/first"))
		f.writeReports("p", 600)
		f.write(Entry{Target: "a/ended"})
		f.writeReports("p", 600)
		f.write(pauseOf("a/second"))
		f.writeReports("p", 600)
		f.write(f.checkpoint(), Entry{Target: "a/ended-later"})
		require.Equal(t, []string{"a/first", "a/second"}, f.pausedTenants())

		f.writeReports("next", 600)
		f.write(f.checkpoint())
		require.Equal(t, []string{"a/first", "a/second"}, f.pausedTenants(), "a checkpoint that was made from a checkpoint")

		r, _, reports := f.load()
		require.Equal(t, []string{"next600"}, reports, "the load has used the checkpoint")
		f.write(pauseOf("a/new"))
		var next []string
		for next == nil {
			require.NoError(t, r.Next(t.Context(), func(e Entry) { next = append(next, e.Target) }))
		}
		require.Equal(t, []string{"a/new"}, next, "the reader goes on at the end")
	})
}

func TestCheckpointWithoutTenantsEndsNoPause(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t))
	f.write(pauseOf("a/x"))
	f.writeReports("p", 600)
	old := f.checkpoint()
	old.Report.Checkpoint = bytes.Replace(old.Report.Checkpoint, []byte(`,"tenant_ranges":[[0,1]]`), nil, 1)
	require.NotContains(t, string(old.Report.Checkpoint), "tenant")
	f.write(old)
	require.Equal(t, []string{"a/x"}, f.pausedTenants())
	require.Contains(t, string(f.checkpoint().Report.Checkpoint), "tenant_ranges", "a new one is due")
}

func TestCheckpointOfTheMostTenantsIsSmall(t *testing.T) {
	all := changes{}
	for i := range int64(MaxPausedTenants) {
		target := "a/" + strings.Repeat(rand.Text(), 10)[:tenant.MaxName]
		all[fmt.Sprint(i)] = change{Entry: Entry{Target: target, Offset: i * 1000}}
	}
	data := all.checkpoint([16]byte{1}, 1<<40, time.Now())
	require.Less(t, len(data), 1000)
	c, _, ok := parseCheckpoint(Entry{Offset: 1 << 40, Report: &Report{Checkpoint: data}}, [16]byte{1})
	require.True(t, ok)
	for _, last := range all {
		require.True(t, slices.ContainsFunc(c.TenantRanges, func(r offsetRange) bool { return r[0] <= last.Offset && last.Offset < r[1] }))
	}
}
