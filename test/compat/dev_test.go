//go:build compat

package compat

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

type endpoint string

func (e endpoint) Addrs() []string { return []string{string(e)} }

func TestDevDirectoryIsReadWhole(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*server){"stopped": (*server).stop, "killed": (*server).Kill} {
		t.Run(name, func(t *testing.T) {
			data, broker, addr := t.TempDir(), freeAddr(t), freeAddr(t)
			args := []string{"dev", "--data", data, "--listen", broker, "--http", addr}
			d := &deployment{t: t, broker: endpoint(broker), name: "orders"}
			commit := func(v version) []string {
				return contents("", decode[any](t, v.run(t, "offsets", "show", "--brokers", broker, "--topic", "orders-delay", "-o", "json")))
			}

			s := serve(t, release, addr, args...)
			d.produce(d.delayed(0, "pending", time.Hour), d.record("-delay", 0, "malformed", "target-topic", d.name, "delay-ms", "soon"))
			want := d.wave("before", 1)
			await(t, "the commit", "", func() string {
				return missing([]string{"[0].counted.pending = 1", "[0].counted.done = 101"}, commit(release))
			})
			end(s)

			s = serve(t, current, addr, args...)
			d.requireDelivered(d.name, append(want, d.wave("after", 1)...))
			d.requireDelivered("orders-dlq", []string{"malformed"})
			await(t, "pending records", 1, s.pending)
			s.awaitIncidents(1) // The release had no store.
			listed := current.run(t, "dlq", "list", "-c", filepath.Join(data, "dev-config.yaml"))
			require.Contains(t, listed, "orders-dlq/0/0")
			s.requireMetadataAccepted()
			s.stop()

			// The files that dev has added do not prevent a rollback.
			s = serve(t, release, addr, args...)
			await(t, "pending records after a rollback", 1, s.pending)
			s.stop()
		})
	}
}
