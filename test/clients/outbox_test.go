//go:build clients

package clients

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testpostgres"
	"delay-scheduler/internal/testing/testproc"
)

const outboxGuide = root + "/docs/guides/outbox.md"

// outboxTraffic adds to the guide's rows: a rollback, and 250 timers that are cancelled.
const outboxTraffic = `
BEGIN;
INSERT INTO outbox (target, key, payload, delay_ms) VALUES ('orders', 'order-43', 'rolled back', 0);
ROLLBACK;
BEGIN;
INSERT INTO outbox (target, key, payload, name, delay_ms) SELECT 'orders', 'paid-' || n, 'close', 'close', 10000 FROM generate_series(1, 250) n;
INSERT INTO outbox (target, key, cancel) SELECT 'orders', 'paid-' || n, 'close' FROM generate_series(1, 250) n;
COMMIT;
`

// outboxRows counts the committed rows of outboxTraffic and of the guide.
const outboxRows = 2*250 + 5

func TestOutboxGuideRunsAsPrinted(t *testing.T) {
	o := newOutbox(t)
	o.sql(t, printedIn(t, outboxGuide, "sql", "CREATE TABLE"))
	o.sql(t, outboxTraffic) // Rows from before the connector's first start must arrive too.
	source := o.read(t, "orders-delay")
	target := o.read(t, "orders")
	dead := o.read(t, "orders-dlq")
	// This worker never stores its position, so its crash repeats every row.
	worker := o.startConnect(t, "offset.flush.interval.ms=3600000", o.mistakenConnectors(t)...)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	require.NoError(t, worker.Await(ctx, "the first row", func() bool { return len(source.all()) > 0 }))
	o.sql(t, printedIn(t, outboxGuide, "sql", "INSERT INTO"))

	rows := source.exactly(outboxRows, patience)
	o.awaitNothingPending(t, rows)
	checkOutboxDeliveries(t, rows, target.exactly(2, patience), 1)
	t.Run("a named timer cannot have deliver-at", func(t *testing.T) {
		said, err := o.psql("INSERT INTO outbox (target, key, name, deliver_at) VALUES ('orders', 'k', 'close', now())")
		require.Error(t, err)
		require.Contains(t, said, "name_needs_delay_ms")
	})
	t.Run("common mistakes", o.checkMistakes)

	// A crash repeats the rows, and must send no cancelled timer.
	// Their first due time has passed, because a later row with the same delay was delivered.
	worker.Kill()
	o.startConnect(t, "")
	rows = source.exactly(2*outboxRows, patience)
	o.awaitNothingPending(t, rows)
	checkOutboxDeliveries(t, rows, target.exactly(4, patience), 2)
	require.Empty(t, dead.all())
}

// checkOutboxDeliveries checks that the guide's two unnamed rows were each delivered so many times, and never early.
func checkOutboxDeliveries(t *testing.T, rows, delivered []arrival, times int) {
	t.Helper()
	unsent := map[string]*kgo.Record{}
	for _, r := range rows {
		unsent[fmt.Sprintf("%s/%d/%d/%d", r.Topic, r.Partition, r.Offset, r.Timestamp.UnixMilli())] = r.Record
	}
	payloads := map[string]int{}
	ids := map[string]bool{}
	for _, r := range delivered {
		delayID := string(value(r.Record, "delay-id"))
		row := unsent[delayID]
		require.NotNil(t, row, "the delay-id %s is unknown or repeated", delayID)
		delete(unsent, delayID)
		due := row.Timestamp.Add(10 * time.Second)
		if at := value(row, "deliver-at"); at != nil {
			require.NoError(t, due.UnmarshalText(at))
		}
		require.False(t, r.Timestamp.Before(due), "%s is early", r.Value)
		require.Equal(t, strconv.FormatInt(due.Add(time.Millisecond-1).UnixMilli(), 10), string(value(r.Record, "delay-due")))
		require.Equal(t, "order-42", string(r.Key))
		payloads[string(r.Value)]++
		ids[string(value(r.Record, "id"))] = true
	}
	require.Equal(t, map[string]int{"remind": times, "review": times}, payloads)
	require.Len(t, ids, 2, "repeats share the header id")
}

// outbox is a world with PostgreSQL, and a directory in which Kafka Connect runs.
type outbox struct {
	world
	dir string
	env []string
}

func newOutbox(t *testing.T) outbox {
	t.Helper()
	// Installing here spares the other tests, some of which run before every merge.
	said, err := exec.Command("./outbox.sh").CombinedOutput()
	require.NoError(t, err, string(said))
	t.Setenv(testpostgres.EnvRequired, "required")
	postgres := testpostgres.Own(t)
	host, port, err := net.SplitHostPort(postgres.Addr())
	require.NoError(t, err)
	o := outbox{world: onApacheKafka(t), dir: t.TempDir()}
	o.env = append(os.Environ(), "PGHOST="+host, "PGPORT="+port, "PGUSER=postgres", "PGPASSWORD="+testpostgres.Password, "PGDATABASE=postgres")
	o.sql(t, "ALTER SYSTEM SET wal_level = logical; CREATE ROLE debezium LOGIN REPLICATION PASSWORD '"+testpostgres.Password+"';")
	require.NoError(t, postgres.Stop())
	require.NoError(t, postgres.Start())

	require.NoError(t, os.CopyFS(filepath.Join(o.dir, "plugins", "debezium"), os.DirFS(path(t, installed+"/debezium/libs"))))
	write(t, o.dir, "outbox.properties", printedIn(t, outboxGuide, "properties", "connector.class"))
	return o
}

func (o outbox) psql(script string) (said string, err error) {
	cmd := exec.Command("psql", "--no-psqlrc", "--set", "ON_ERROR_STOP=1")
	cmd.Env = o.env
	cmd.Stdin = strings.NewReader(script)
	output, err := cmd.CombinedOutput()
	return string(output), err
}

func (o outbox) sql(t *testing.T, script string) {
	t.Helper()
	said, err := o.psql(script)
	require.NoError(t, err, said)
}

// startConnect runs the guide's command, on a free port and with further worker settings and connectors.
// Maven does not have Kafka's script, so it starts the script's class.
func (o outbox) startConnect(t *testing.T, settings string, connectors ...string) *testproc.Process {
	t.Helper()
	write(t, o.dir, "worker.properties", printedIn(t, outboxGuide, "properties", "plugin.path")+"listeners=http://127.0.0.1:0\n"+settings)
	files, found := strings.CutPrefix(printedIn(t, outboxGuide, "sh", "connect"), "connect-standalone.sh ")
	require.True(t, found)
	cmd := exec.Command("java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-cp", path(t, installed+"/connect/libs")+"/*", "org.apache.kafka.connect.cli.ConnectStandalone")
	cmd.Args = slices.Concat(cmd.Args, strings.Fields(files), connectors)
	cmd.Dir = o.dir
	cmd.Env = slices.Concat(o.env, []string{"PGUSER=debezium"})
	return testproc.Run(t, cmd)
}

// mistakenConnectors makes each of the guide's common mistakes on a table of its own, and returns the connectors' files.
func (o outbox) mistakenConnectors(t *testing.T) (files []string) {
	t.Helper()
	const (
		json = "key.converter=org.apache.kafka.connect.json.JsonConverter\nheader.converter=org.apache.kafka.connect.json.JsonConverter\n"
		bare = "key.converter.schemas.enable=false\nheader.converter.schemas.enable=false\n"
	)
	for table, settings := range map[string]string{"units": "", "wrapped": json, "quoted": json + bare} {
		o.sql(t, strings.ReplaceAll(printedIn(t, outboxGuide, "sql", "CREATE TABLE"), "outbox", table))
		connector := strings.NewReplacer("name=outbox", "name="+table, "public.outbox", "public."+table, "prefix=shop", "prefix="+table).
			Replace(printedIn(t, outboxGuide, "properties", "connector.class"))
		files = append(files, write(t, o.dir, table+".properties", connector+settings))
	}
	o.sql(t, `
ALTER TABLE units DROP delay_ms, DROP deliver_at, ADD delay_ms interval, ADD deliver_at timestamp;
INSERT INTO units (target, key, payload, delay_ms, deliver_at) VALUES
  ('keys', 'k', 'short interval', '30 minutes', NULL), ('keys', 'k', 'interval', '1 day', NULL), ('keys', 'k', 'timestamp', NULL, now());
INSERT INTO wrapped (target, key, payload, delay_ms) VALUES ('keys', 'k', 'wrapped', 0);
INSERT INTO quoted (target, key, payload, delay_ms) VALUES ('keys', 'k', 'quoted', 0);`)
	return files
}

func (o outbox) checkMistakes(t *testing.T) {
	rows := map[string]*kgo.Record{}
	for _, r := range testkafka.ReadAll(t, o, "keys-delay", 5, patience) {
		rows[string(r.Value)] = r
	}
	require.Equal(t, "1800000000", string(value(rows["short interval"], "delay-ms")))
	require.Equal(t, `"k"`, string(rows["quoted"].Key))
	require.Contains(t, string(rows["wrapped"].Key), `{"schema":`)

	fixes := map[string]string{"interval": "bigint", "timestamp": "timestamptz", "wrapped": "SimpleHeaderConverter", "quoted": "SimpleHeaderConverter"}
	details := map[string]string{}
	for _, r := range testkafka.ReadAll(t, o, "keys-dlq", len(fixes), patience) {
		details[string(r.Value)] = string(value(r, "dlq-detail"))
	}
	for mistake, fix := range fixes {
		t.Logf("%s: %s", mistake, details[mistake])
		require.Contains(t, details[mistake], fix)
	}
}
