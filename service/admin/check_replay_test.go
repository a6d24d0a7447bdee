package admin

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
)

func TestF151CheckNotesThatReplaysLackATransactionLog(t *testing.T) {
	const key = "transaction.state.log.replication.factor"
	enabled := func(d *config.DeadLetters) { d.Enabled = true }
	for name, c := range map[string]struct {
		replicas       string
		configure      func(*config.DeadLetters)
		exists, hidden bool
		note           bool
	}{
		"too few brokers":   {replicas: "3", configure: enabled, note: true},
		"separate service":  {replicas: "3", configure: func(d *config.DeadLetters) { d.Server = "http://dlq" }, note: true},
		"no dead letters":   {replicas: "3", configure: func(*config.DeadLetters) {}},
		"enough brokers":    {replicas: "1", configure: enabled},
		"setting is absent": {configure: enabled},
		"log exists":        {replicas: "3", configure: enabled, exists: true},
		"log is hidden":     {replicas: "3", configure: enabled, hidden: true},
	} {
		t.Run(name, func(t *testing.T) {
			b := testkafka.Fake(t, kfake.BrokerConfigs(map[string]string{key: c.replicas}))
			if c.exists {
				b.CreateTopic("__transaction_state", 1, nil)
			}
			if c.hidden {
				b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: "__transaction_state", Err: kerr.TopicAuthorizationFailed, Count: -1})
			}
			cfg := testConfig(t, b.Addrs()...)
			c.configure(&cfg.DeadLetters)

			findings, err := Check(t.Context(), cfg)

			require.NoError(t, err)
			i := slices.IndexFunc(findings, func(f preflight.Finding) bool { return f.ID == preflight.IDTransactionLog })
			require.Equal(t, c.note, i >= 0, "%+v", findings)
			if c.note {
				require.True(t, findings[i].Note)
				require.Contains(t, findings[i].Found, key+" is 3")
				require.Contains(t, findings[i].Do, key+"=1")
			}
		})
	}
}
