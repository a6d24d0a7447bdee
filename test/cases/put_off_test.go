package cases

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

func TestF161RecordThatIsPutOffReturnsToOneGroup(t *testing.T) {
	t.Parallel()
	const putOffs = 8
	w := newTestEnv(t, testkafka.Need(t))
	own := w.name[len(w.name)-8:] // other tests have groups on this broker too
	billingGroup, shippingGroup := "billing-"+own, "shipping-"+own
	w.create("delay", "retry", "dlq", billingGroup+"-redelivery", shippingGroup+"-redelivery")
	w.broker.CreateTopic(w.name, 1, nil)
	w.start(fmt.Sprintf("targets: {allow: [%[1]s, \"%[1]s-*-redelivery\"]}\n"+
		"sources: [{topics: [%[1]s-delay]}, {topics: [%[1]s-retry], retry: {steps: [10ms], max_attempts: 1}}]", w.name))
	client := testkafka.Client(t, w.broker)
	billing := w.join(billingGroup, func(value string, call int) error {
		switch {
		case value != "order":
		case call <= putOffs:
			return client.ProduceSync(t.Context(), putOff(&kgo.Record{Value: []byte(value)}, w.name, billingGroup, time.Millisecond)).FirstErr()
		case call == putOffs+1:
			return errors.New("the provider is down") // The one retry is still left.
		}
		return nil
	})
	shipping := w.join(shippingGroup, func(string, int) error { return nil })

	w.produce(&kgo.Record{Topic: w.name, Value: []byte("order")})
	require.Eventually(t, func() bool { return billing.called("order") == putOffs+2 }, waitTimeout, 20*time.Millisecond)
	w.produce(&kgo.Record{Topic: w.name, Value: []byte("last")})
	require.Eventually(t, func() bool { return shipping.called("last") == 1 }, waitTimeout, 20*time.Millisecond)
	require.Equal(t, 1, shipping.called("order"))
}
