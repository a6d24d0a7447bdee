package cases

import (
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
)

// Kafka has no commit of the replay that a lost store may have made.
func TestNewStoreRefusesDeadLettersThatAreOlderThanCommitsLast(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	d := newDLQCLI(t)
	d.create("pay", "pay-dlq")
	write := func(number int, age time.Duration) {
		r := d.paymentLetter(number, number)
		r.Headers = append(r.Headers, text("dlq-time", strconv.FormatInt(time.Now().Add(-age).UnixMilli(), 10)))
		d.produce(r)
	}
	write(0, 8*day)
	write(1, 8*day)
	write(2, 6*day)
	write(3, 0)
	d.filled(4)
	write(4, 8*day) // A mirror delivers it late.
	d.filled(5)
	for _, key := range []string{"2", "4"} {
		require.EqualValues(t, 1, d.replayPayments("--key", key).Sent, key)
	}

	refused := func(args ...string) (id string) {
		out, err := d.command(append(args, "--yes")...).CombinedOutput()
		require.Error(t, err, "%s", out)
		found := regexp.MustCompile(`may be sent twice.* --resume (\S+) --again`).FindSubmatch(out)
		require.NotNil(t, found, "%s", out)
		return string(found[1])
	}
	refused("replay", d.topic("pay-dlq"))
	id := refused("replay", d.topic("pay-dlq"))
	refused("replay", "--resume", id)
	require.NoError(t, d.command("resolve", d.topic("pay-dlq"), "--key", "0", "--note", "it has arrived", "--yes").Run())

	var done deadletter.Replay
	d.ask(&done, "replay", "--resume", id, "--again", "--yes")
	require.Equal(t, deadletter.ReplayDone, done.State)
	require.Equal(t, []string{"2", "4", "1", "3"}, d.committedValues("pay", 4))
}
