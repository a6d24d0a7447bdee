package pending

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
)

func TestListingHasLastErrorsOnlyOnRequest(t *testing.T) {
	f := newSourceFixture(t, testkafka.Fake(t), nil, "retry: {}, dead_letter_topic: orders-dlq")
	f.produce(f.record("k", "v", "original-topic", "orders", "retry-count", "3", "delay-ms", "1800000", "last-error-class", "Declined"))
	for asked, want := range map[bool]string{false: "", true: "Declined"} {
		l, err := f.List(t.Context(), Query{LastErrors: asked}, nil)
		require.NoError(t, err)
		require.Equal(t, want, l.Records[0].LastError)
	}
}
