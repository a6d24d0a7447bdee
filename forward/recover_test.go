package forward

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFixedTargetHasNoErrorAlthoughNoRecordIsLeftToTestIt(t *testing.T) {
	eachRefusal(t, func(t *testing.T, w *world, fix func()) {
		o := w.owner("a-delay", 0)
		o.send("late", entries(0, 3, 5)...)
		pass(5 * time.Second)
		require.NotEmpty(t, w.lane("late").Error)

		o.hold("late")
		o.do(func() { o.port.StopWaiting("late") })
		fix()
		pass(20 * time.Second)

		require.Empty(t, w.lane("late").Error)
		require.NotEmpty(t, w.lane("late").LastError)
	})
}

func TestCreatedTargetHasNoErrorAfterItsRecordsWereDeadLettered(t *testing.T) {
	inBubble(t, Options{GiveUpAfter: time.Minute}, []string{"late", "a-dlq"}, func(w *world) {
		w.cluster.set("late", func(t *topic) { t.missing = true })
		w.owner("a-delay", 0).send("late", entry(0, 5))
		pass(75 * time.Second)
		require.True(t, w.lane("late").GivenUp)

		w.cluster.set("late", func(t *topic) { t.missing = false })
		pass(20 * time.Second)

		require.Empty(t, w.lane("late").Error)
	})
}
