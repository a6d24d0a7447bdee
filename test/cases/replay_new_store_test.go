package cases

import (
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
)

func (d *dlqCLI) writeAged(number int, age time.Duration) {
	r := d.paymentLetter(number, number)
	r.Headers = append(r.Headers, text("dlq-time", strconv.FormatInt(time.Now().Add(-age).UnixMilli(), 10)))
	d.produce(r)
}

// Kafka has no commit of the replay that a lost store may have made.
func TestNewStoreRefusesDeadLettersThatAreOlderThanCommitsLast(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("pay", "pay-dlq")
	d.writeAged(0, 8*24*time.Hour)
	d.writeAged(1, 8*24*time.Hour)
	d.writeAged(2, 6*24*time.Hour)
	d.writeAged(3, 0)
	d.writeAged(5, 8*24*time.Hour)
	d.filled(5)
	d.writeAged(4, 8*24*time.Hour) // A mirror delivers it late.
	d.filled(6)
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
	id := refused("replay", d.topic("pay-dlq")+"/0/0", d.topic("pay-dlq")+"/0/1", d.topic("pay-dlq")+"/0/3")
	refused("replay", "--resume", id)
	require.NoError(t, d.command("resolve", d.topic("pay-dlq"), "--key", "0", "--note", "it has arrived", "--yes").Run())

	var done deadletter.Replay
	d.ask(&done, "replay", "--resume", id, "--again", "--yes")
	require.Equal(t, deadletter.ReplayDone, done.State)
	require.Equal(t, []string{"2", "4", "1", "3"}, d.committedValues("pay", 4))

	const token = "an-operators-token-of-some-length"
	service := d.read("--set", "http.token="+token)
	service.call(token, "/v1/dead-letters/replays", `{"by": "ann", "filter": {"topics": ["*"]}}`)
	require.Eventually(t, func() bool { return d.replays()[0].State == deadletter.ReplayStopped }, waitTimeout, 20*time.Millisecond)
	id = d.replays()[0].ID
	require.Contains(t, service.call(token, "/v1/dead-letters/replays/"+id, ""), `"may_repeat": "the incident store was created at`)
	require.Regexp(t, "(?s)the incident store was created at.*accept_repeats", service.call(token, "/ui/dead-letters-resume?id="+id, ""))
	service.call(token, "/v1/dead-letters/replays/"+id, `{"action": "resume", "again": true}`)
	require.Equal(t, []string{"2", "4", "1", "3", "5"}, d.committedValues("pay", 5))
}

// The store is two days younger than a dead letter, and makes its first replay six days later.
func TestNewStoreRemembersThatKafkaHadAnEarlierReplay(t *testing.T) {
	t.Parallel()
	for name, replayed := range map[string]bool{"first store": false, "after a lost store": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDLQCLI(t)
			d.create("pay", "pay-dlq")
			d.writeAged(0, 8*24*time.Hour)
			if replayed {
				d.filled(1)
				require.EqualValues(t, 1, d.replayPayments("--again").Sent)
				require.NoError(t, d.store.Close())
				d.store = nil
				require.NoError(t, os.RemoveAll(filepath.Dir(d.file)))
			}
			d.filled(1)
			db, err := sql.Open("sqlite", d.file)
			require.NoError(t, err)
			_, err = db.ExecContext(t.Context(), "update version set version_id = version_id + ? where version_id < -1", (6 * 24 * time.Hour).Milliseconds())
			require.NoError(t, errors.Join(err, db.Close()))
			if replayed {
				_, err = testkafka.Admin(t, d.broker).DeleteGroup(t.Context(), d.name+".replay") // Its commits expire.
				require.NoError(t, err)
			}

			out, _ := d.command("replay", d.topic("pay-dlq"), "--yes").CombinedOutput()

			require.Equal(t, replayed, strings.Contains(string(out), "the incident store was created at"), "%s", out)
			require.Equal(t, []string{"0"}, d.committedValues("pay", 1))
		})
	}
}
