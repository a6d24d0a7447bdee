package stage

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/service/cluster/setup"
)

func named(stages []Stage) (all []string) {
	for _, s := range stages {
		text := s.Business + " " + s.Stage + " " + s.Topic
		if s.group != "" {
			text += " of " + s.group
		}
		if s.Missing {
			text += " missing"
		}
		all = append(all, text)
	}
	return all
}

func TestDelayRetryAndDLQTopicsAreListedByBusinessTopic(t *testing.T) {
	c := config.Default()
	c.Sources = append(c.Sources, config.Source{Topics: []string{"*.retry.*"}, Delay: time.Second})
	sources, err := setup.NewSources(c)
	require.NoError(t, err)
	stages := find(sources, []string{
		"__consumer_offsets", "mails", "orders", "orders-billing-redelivery", "orders-delay", "orders-dlq", "orders-eu", "orders-eu-billing-redelivery",
		"orders-eu-delay", "orders-redelivery", "orders-retry", "orders.retry.1h", "orders.retry.30s", "orders.retry.5m", "pay-retry", "strange-redelivery",
	})
	require.Equal(t, []string{
		"orders business orders", "orders delay orders-delay", "orders retry orders-retry",
		"orders retry orders.retry.30s", "orders retry orders.retry.5m", "orders retry orders.retry.1h",
		"orders redelivery orders-billing-redelivery of billing", "orders dlq orders-dlq",
		"orders-eu business orders-eu", "orders-eu delay orders-eu-delay",
		"orders-eu redelivery orders-eu-billing-redelivery of billing", "orders-eu dlq orders-eu-dlq missing",
		"pay retry pay-retry", "pay dlq pay-dlq missing",
	}, named(stages))
	require.Equal(t, []string{"billing"}, redeliveryGroups(stages))

	mine := ownedStages(stages, map[string]bool{"orders-delay": false, "orders-retry": true, "pay-retry": true})
	require.Equal(t, []string{"pay retry pay-retry", "pay dlq pay-dlq missing"}, named(mine), "one process for each business topic")
}

func TestCustomNamedTopicsAreListedUnderTheirBusinessTopic(t *testing.T) {
	c := config.Default()
	c.Sources[0].Topics, c.Sources[0].BusinessTopic, c.Sources[0].DeadLetterTopic = []string{"pay.later"}, "pay.v1", "pay.dlq"
	c.Sources[1].Topics, c.Sources[1].BusinessTopic, c.Sources[1].DeadLetterTopic = []string{"pay.soon", "pay.last"}, "pay.v1", "pay.dlq"
	c.Sources[1].Ladder = []time.Duration{time.Second, time.Hour}
	sources, err := setup.NewSources(c)
	require.NoError(t, err)
	require.Equal(t, []string{
		"pay.v1 business pay.v1", "pay.v1 delay pay.later", "pay.v1 retry pay.soon", "pay.v1 retry pay.last",
		"pay.v1 redelivery pay.v1-billing-redelivery of billing", "pay.v1 dlq pay.dlq",
	}, named(find(sources, []string{"pay.dlq", "pay.last", "pay.later", "pay.soon", "pay.v1", "pay.v1-billing-redelivery"})))
}

func TestErrorSummaryReadsOtherFrameworksHeaders(t *testing.T) {
	rec := delay.Record{Headers: []delay.Header{{Key: []byte("error.class"), Value: []byte("Timeout")}, {Key: []byte("error.message"), Value: []byte("no answer")}}}
	require.Equal(t, "Timeout: no answer", errorSummary(&rec, nil))
}
