package app

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testpostgres"
)

func TestEveryReplicaShowsAllDeadLetters(t *testing.T) {
	t.Cleanup(func() { require.NoError(t, testpostgres.Close()) })
	for name, stores := range map[string]func(t *testing.T, one, two *config.DeadLetters){
		"two SQLite files": func(*testing.T, *config.DeadLetters, *config.DeadLetters) {},
		"one SQLite file":  func(_ *testing.T, one, two *config.DeadLetters) { two.DataDir = one.DataDir },
		"two PostgreSQL databases": func(t *testing.T, one, two *config.DeadLetters) {
			one.Store, two.Store = config.Secret(testpostgres.Need(t)), config.Secret(testpostgres.Need(t))
		},
		"one PostgreSQL database": func(t *testing.T, one, two *config.DeadLetters) {
			one.Store = config.Secret(testpostgres.Need(t))
			two.Store = one.Store
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := testkafka.Fake(t)
			b.CreateTopic("a-dlq", 4, nil)
			one, two := dlqConfig(t, b.Addrs()...), dlqConfig(t, b.Addrs()...)
			two.Group.ID = one.Group.ID
			stores(t, &one.DeadLetters, &two.DeadLetters)
			var replicas []*running
			for _, c := range []*config.Config{one, two} {
				r := runDLQ(t, c)
				r.awaitReady()
				replicas = append(replicas, r)
			}
			for p := range int32(4) {
				testkafka.ProduceTo(t, b, &kgo.Record{Topic: "a-dlq", Partition: p})
			}
			for _, r := range replicas {
				r.awaitDead(4)
			}
			for _, r := range replicas {
				r.stop()
				require.NoError(t, r.ended())
			}
		})
	}
}
