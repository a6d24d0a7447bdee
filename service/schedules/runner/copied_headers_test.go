package runner

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/cron/spec"
)

// withChangesOf returns out as a producer writes it that copies the headers of a record it has read.
func withChangesOf(read, out delay.Outgoing) delay.Outgoing {
	for _, h := range read.Headers {
		if string(h.Key) == delay.HeaderDelayChange {
			out.Headers = append(out.Headers, h)
		}
	}
	return out
}

func tableAfter(records ...delay.Outgoing) *table {
	return tableOf(modelLimits, spec.WrittenRuns{Time: epoch}, logOf(records...))
}

func TestCopiedHeadersEndNoPause(t *testing.T) {
	set := byOperator(tick("a", nil), "set")
	pause := byOperator(tick("a", paused), "pause")
	pause = audit.Write(pause, slices.Concat(audit.Of(set.Headers), audit.Of(pause.Headers))...)
	log := []delay.Outgoing{set, pause, tick("a", nil)}
	repair := tableAfter(log...).repairs()[0]
	log = append(log, repair)
	for name, read := range map[string]delay.Outgoing{"before the pause": set, "the pause": pause, "its repair": repair} {
		t.Run(name, func(t *testing.T) {
			table := tableAfter(append(log, withChangesOf(read, tick("a", nil)))...)
			require.Equal(t, counts{paused: 1}, table.counts)
			require.Len(t, table.repairs(), 1)
		})
	}
}

func TestChangeWithTheHeadersOfARepairIsNoRepair(t *testing.T) {
	log := []delay.Outgoing{tick("a", nil), tick("a", invalid)}
	repair := tableAfter(log...).repairs()[0]
	log = append(log, repair, tick("a", nil))
	for name, tt := range map[string]struct {
		change delay.Outgoing
		want   counts
	}{
		"deletion":         {spec.Tombstone("", "a"), counts{}},
		"pause":            {tick("a", paused), counts{paused: 1}},
		"value":            {tick("a", func(d *spec.Definition) { d.Value = []byte("new") }), counts{valid: 1}},
		"another schedule": {tick("b", nil), counts{valid: 2}},
	} {
		t.Run(name, func(t *testing.T) {
			table := tableAfter(append(log, withChangesOf(repair, tt.change))...)
			require.Equal(t, tt.want, table.counts)
			require.Empty(t, table.repairs())
		})
	}
}
