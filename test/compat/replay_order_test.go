//go:build compat

package compat

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Releases after 0.4.0 reorder the records of a transaction. Both must read the other's progress in the same way.
func TestKilledReplayOfShuffledKeysResumesAfterVersionChange(t *testing.T) {
	eachMove(t, since("0.4.0"), func(t *testing.T, from, to version) {
		const n = 200
		d := from.deploy(t, 1, "")
		var want []string
		var half replay
		d.stored(from, func() {
			var records []*kgo.Record
			for i := range n {
				origin := strconv.Itoa(i * 37 % n)
				r := d.record("-dlq", 0, origin, "original-topic", d.name, "original-partition", "0", "original-offset", origin)
				r.Key = []byte(strconv.Itoa(i % 7))
				records = append(records, r)
			}
			want = d.produce(records...)
			s := d.start(from, "dlq", "run")
			s.awaitIncidents(n)
			half = d.killReplay(from, s, d.name+"-dlq", n)
			s.stop()
		}, &want, &half)

		d.endReplayLeases()
		done := decode[replay](t, d.cli(to, "dlq", "replay", "--resume", half.ID, "--yes", "-o", "json"))
		require.Equal(t, replay{ID: half.ID, State: "done", Selected: n, Sent: n}, done)
		d.requireDelivered(d.name, want)
	})
}
