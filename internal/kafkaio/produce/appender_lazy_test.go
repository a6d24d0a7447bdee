package produce

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
)

func TestAppenderHasNoProducerUntilItAppends(t *testing.T) {
	t.Parallel()
	a := newTestAppender(t, testkafka.Fake(t))
	require.Nil(t, a.producer)
	a.Close()
	_, err := a.Append(t.Context(), "a-delay", 0, numberedCopies(0, 1))
	require.ErrorContains(t, err, "closed")
	require.Nil(t, a.producer)
}
