//go:build compat

package compat

import (
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	_ "modernc.org/sqlite"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testpostgres"
	"delay-scheduler/internal/testing/testproc"
)

type replay struct {
	ID, State            string
	Selected, Sent, Left int
}

func (d *deployment) deadLetters(class string, n int) []string {
	d.t.Helper()
	var records []*kgo.Record
	for i := range n {
		records = append(records, d.record("-dlq", i%2, fmt.Sprint(class, "-", i),
			"original-topic", d.name, "original-partition", "0", "original-offset", strconv.Itoa(i),
			"dlq-reason", "NON_RETRYABLE", "last-error-class", class, "last-error-msg", fmt.Sprintf("Zahlung %d: Gebühr 'offen'", i)))
	}
	return d.produce(records...)
}

// openStore opens the dead-letter store's database.
func (d *deployment) openStore() *sql.DB {
	d.t.Helper()
	driver := "pgx"
	source := d.postgres
	if d.postgres == "" {
		driver = "sqlite"
		source = filepath.Join(d.data, "dead-letters.db")
	}
	db, err := sql.Open(driver, source)
	require.NoError(d.t, err)
	return db
}

// storeSchemas has the version of the store's schema that each release writes.
var storeSchemas = map[string]int{"0.1.0": 2, "0.2.0": 4, "0.3.0": 4, "0.4.0": 4, "0.5.0": 4, "0.6.0": 4, "0.7.0": 4, "0.8.0": 4, "0.9.0": 4, "1.0.0": 4, "1.1.0": 4, "1.2.0": 4}

func (d *deployment) requireStoreSchema(release version) {
	d.t.Helper()
	db := d.openStore()
	defer db.Close()
	var schema int
	require.NoError(d.t, db.QueryRow("select max(version_id) from version").Scan(&schema))
	require.Equal(d.t, storeSchemas[release.name], schema, "the entry for %s in storeSchemas", release.name)
}

// lockStore keeps every process from recording a replay's progress until unlock is called.
func (d *deployment) lockStore() (unlock func()) {
	d.t.Helper()
	lock := "begin; lock table replay in exclusive mode"
	if d.postgres == "" {
		lock = fmt.Sprintf("pragma busy_timeout = %d; begin immediate", timeout.Milliseconds())
	}
	db := d.openStore()
	conn, err := db.Conn(d.t.Context())
	require.NoError(d.t, err)
	unlock = sync.OnceFunc(func() { require.NoError(d.t, errors.Join(conn.Close(), db.Close())) })
	d.t.Cleanup(unlock)
	_, err = conn.ExecContext(d.t.Context(), lock)
	require.NoError(d.t, err)
	return unlock
}

// killReplay kills a replay after it has sent half of n records and recorded at most a quarter in the store. Only the
// progress that the replay committed to Kafka shows that the others were sent.
func (d *deployment) killReplay(release version, s *server, group string, n int) (half replay) {
	d.t.Helper()
	// This precheck script waits after a quarter of the records while the file $GATE exists, and stalls after $HALF records.
	// The resumed replay runs the same script without HALF set, so it does not stall.
	const precheck = `n=0; while read -r line; do n=$((n+1))
		while [ -n "$HALF" ] && [ $n -gt $((HALF/2)) ] && [ -e "$GATE" ]; do sleep 0.1; done
		[ $n -gt ${HALF:-$n} ] || echo '{"ok":true}'; done`
	gate := filepath.Join(d.t.TempDir(), "gate")
	require.NoError(d.t, os.WriteFile(gate, nil, 0o600))
	cmd := exec.Command(release.binary, "dlq", "replay", group, "--yes", "--rate", "250", "--precheck", precheck, "-c", d.config)
	cmd.Env = append(cmd.Environ(), fmt.Sprint("HALF=", n/2), "GATE="+gate)
	p := testproc.Run(d.t, cmd)
	await(d.t, "records that the replay has recorded", n/4, func() int {
		for _, r := range decode[[]replay](d.t, s.get(api+"/replays")) {
			half = r
		}
		return half.Sent
	})
	unlock := d.lockStore()
	require.NoError(d.t, os.Remove(gate))
	require.Len(d.t, testkafka.ReadAll(d.t, d.broker, d.name, n/2, timeout, kgo.FetchIsolationLevel(kgo.ReadCommitted())), n/2)
	await(d.t, "completed batches", 1, func() int { // An earlier release refuses to resume an interrupted one.
		for _, c := range testkafka.Committed(d.t, d.broker, d.name+".replay", d.name+"-dlq") {
			if strings.Contains(c.Metadata, "until=") {
				return 0
			}
		}
		return 1
	})
	p.Kill()
	unlock()
	return half
}

// The subtests mostly wait for a killed replay's lease to expire. They run as goroutines, so that -parallel delays none.
func TestDLQStoreAndReplaySurviveUpgrade(t *testing.T) {
	t.Parallel()
	var cases sync.WaitGroup
	defer cases.Wait()
	for _, release := range needReleases(t, since("0.1.0")) {
		cases.Go(func() { t.Run(release.name+"/sqlite", func(t *testing.T) { upgradeStore(t, release, "") }) })
		cases.Go(func() {
			t.Run(release.name+"/postgres", func(t *testing.T) { upgradeStore(t, release, testpostgres.Need(t)) })
		})
	}
}

func upgradeStore(t *testing.T, release version, postgres string) {
	const replayed, total = 200, 230
	d := release.deploy(t, 2, "").withStore(postgres)
	topic := d.name + "-dlq"
	var want []string
	var groups map[string]string
	var half replay
	d.stored(release, func() {
		want = d.deadLetters("Timeout", replayed)
		d.deadLetters("Declined", 20)
		d.deadLetters("Invalid", 10)
		s := d.start(release, "dlq", "run")
		s.awaitIncidents(total)

		groups = map[string]string{}
		for _, g := range decode[[]struct{ ID, Class string }](t, s.get(api+"/groups")) {
			groups[g.Class] = g.ID
		}
		d.cli(release, "dlq", "resolve", topic, "--key", "Declined-1", "--yes", "--note", "paid by invoice")
		d.cli(release, "dlq", "discard", topic, "--key", "Invalid-1", "--yes", "--note", "test order")
		d.cli(release, "dlq", "ack", groups["Declined"], "--by", "on-call", "--note", "looking")
		d.cli(release, "dlq", "silence", groups["Invalid"], "--for", "4h")
		half = d.killReplay(release, s, groups["Timeout"], replayed)
		s.stop()
	}, &want, &groups, &half)
	d.requireStoreSchema(release)

	answers := func(v version) (facts []string) {
		all := "list --limit 0"
		if !v.since("1.0.0") {
			all = "list --max 0"
		}
		for _, command := range []string{"list", "list --since 1h", "groups", "stats", "replays", "replays show " + half.ID, "show " + topic + "/1/100"} {
			words := strings.Fields(strings.Replace(command, "list", all, 1))
			answer := d.cli(v, slices.Concat([]string{"dlq"}, words, []string{"-o", "json"})...)
			facts = append(facts, contents(command, decode[any](t, answer))...)
		}
		return facts
	}
	was := d.recall(release, "dlq", func() []string { return answers(release) })
	require.Subset(t, was, []string{`replays[0].state = "running"`, "replays[0].sent = 50", "replays[0].left = 150"})
	requireKept(t, was, answers(current))

	// The new version must resume reading at the stored offset, and add to the existing error groups.
	d.deadLetters("Declined", 5)
	s := d.start(current, "dlq", "run")
	s.awaitIncidents(total + 5)
	require.Len(t, decode[[]any](t, s.get(api+"/groups")), len(groups))

	if release.since("0.2.0") {
		// Store schema 3 keeps the offsets that a replay wrote, so a record that fails again is recognized without headers.
		d.deadLetters("Timeout", 1)
		s.awaitIncidents(total + 6)
		require.Equal(t, 1, decode[struct {
			DiedAgain int `json:"died_again"`
		}](t, s.get(api+"/replays/"+half.ID)).DiedAgain)

		// Store schema 4 keeps the operators' decisions on dead letters, which only the console shows.
		s.logIn(token)
		history := s.get("/ui/dead-letters-history")
		for _, text := range []string{"paid by invoice", "test order", "on-call", "looking"} {
			require.Contains(t, history, text)
		}
	}

	var answer string
	await(t, "the killed replay's 30 s lease ends", false, func() bool {
		var err error
		answer, err = d.try(current, "dlq", "replay", "--resume", half.ID, "--yes", "-o", "json")
		if err != nil {
			require.ErrorContains(t, err, "is running")
		}
		return err != nil
	})
	require.Equal(t, replay{ID: half.ID, State: "done", Selected: replayed, Sent: replayed}, decode[replay](t, answer))
	d.requireDelivered(d.name, want)
}

// A --scan replay uses no store and keeps its progress only in Kafka. The same command in the other version must resume there.
func TestReplayWithoutDatabaseResumesAfterVersionChange(t *testing.T) {
	eachMove(t, since("0.1.0"), func(t *testing.T, from, to version) {
		d := from.deploy(t, 2, "")
		sent := func(v version, most string) int {
			return decode[replay](t, d.cli(v, "dlq", "replay", d.name+"-dlq", "--scan", "--again", "--max", most, "--yes", "-o", "json")).Sent
		}
		var want []string
		d.stored(from, func() {
			want = d.deadLetters("Timeout", 20)
			require.Equal(t, 12, sent(from, "12"))
		}, &want)
		require.Equal(t, 8, sent(to, "0"))
		d.requireDelivered(d.name, want)
	})
}
