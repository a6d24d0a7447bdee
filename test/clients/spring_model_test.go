//go:build clients

package clients

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testpostgres"
	"delay-scheduler/internal/testing/testproc"
	"delay-scheduler/internal/testing/testseed"
)

const (
	modelSteps = 1500
	// The replicas begin steps for modelRun at most. All timers and runs are due modelSlack later, so that none races with its cancel.
	modelRun   = 30 * time.Second
	modelSlack = 15 * time.Second
)

const modelTables = `
CREATE TABLE item (id int PRIMARY KEY, version int DEFAULT 0, timer text, schedule text, step int DEFAULT 0 CHECK (step >= 0));
CREATE TABLE guard (id int PRIMARY KEY, version int DEFAULT 0);
CREATE TABLE plan (seed bigint, steps int, stop bigint, due bigint);
CREATE SEQUENCE steps MINVALUE 0;
INSERT INTO item (id) SELECT generate_series(0, %[1]d);
INSERT INTO guard (id) SELECT generate_series(0, %[1]d);
`

// Two replicas run the random transactions of testdata/replicas/Step.java on shared rows.
func TestSpringTimersAndSchedulesThatFireEqualTheTable(t *testing.T) {
	t.Setenv(testpostgres.EnvRequired, "required")
	said, err := exec.Command(root + "/internal/testing/testpostgres/install.sh").CombinedOutput()
	require.NoError(t, err, "%s", said)
	broker := starterBroker(t)
	for _, starter := range []string{boot3, boot4} {
		t.Run(starter, func(t *testing.T) { runReplicas(t, broker, starter, testseed.Get(t)) })
	}
}

func runReplicas(t *testing.T, broker *testkafka.Cluster, starter string, seed uint64) {
	postgres := testpostgres.Own(t)
	db, err := pgx.Connect(t.Context(), postgres.URL())
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close(context.Background()) })
	_, err = db.Exec(t.Context(), fmt.Sprintf(modelTables, modelSteps))
	require.NoError(t, err)

	topic := fmt.Sprintf("replicas-%s-%d", starter, time.Now().UnixMilli())
	for _, name := range []string{topic, topic + "-delay", topic + "-dlq"} {
		broker.CreateTopic(name, 3, testkafka.LogAppendTime())
	}
	broker.CreateTopic(topic+"-schedule", 3, map[string]string{
		"message.timestamp.type": "LogAppendTime", "cleanup.policy": "compact", "min.compaction.lag.ms": "604800000",
	})
	start(t, "run", "-c", write(t, t.TempDir(), "scheduler.yaml", fmt.Sprintf(`
kafka: {brokers: [%s]}
group: {id: %s}
sources: [{topics: [%[2]s-delay]}]
schedules: {topics: [%[2]s-schedule]}
`, broker.Addrs()[0], topic)))

	program := buildBootWith(t, starter, jpaJars(t, starter), "replicas.Replica", "testdata/replicas/Replica.java", "testdata/replicas/Step.java")
	var replicas []*testproc.Process
	for range 2 {
		replicas = append(replicas, program.run(t, "topic="+topic, "spring.kafka.bootstrap-servers="+broker.Addrs()[0],
			"spring.datasource.url=jdbc:postgresql://"+postgres.Addr()+"/postgres", "spring.datasource.username=postgres",
			"spring.datasource.password="+testpostgres.Password, "logging.level.org.hibernate=off", "logging.level.org.springframework.transaction=off"))
	}
	awaitReplicas(t, replicas, "the replica is ready")
	stop := time.Now().Add(modelRun)
	_, err = db.Exec(t.Context(), "INSERT INTO plan VALUES ($1, $2, $3, $4)", int64(seed), modelSteps, stop.UnixMilli(), stop.Add(modelSlack).UnixMilli())
	require.NoError(t, err)
	awaitReplicas(t, replicas, "the replica is done")

	rows, err := db.Query(t.Context(), "SELECT value FROM item, unnest(ARRAY[timer, schedule]) value WHERE value IS NOT NULL")
	require.NoError(t, err)
	table, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	require.NotEmpty(t, table)
	steps := linesAfter("> ", replicas...)
	t.Logf("%d steps left %d timers and schedules", len(steps), len(table))

	fired := values(testkafka.ReadOn(t, broker, topic, len(table), modelRun+modelSlack+time.Minute, 5*time.Second))
	lost, needless := without(table, fired), without(fired, table)
	require.Zero(t, len(lost)+len(needless), "%d lost: %v\n%d needless: %v\nsteps:\n%s", len(lost), lost, len(needless), needless, strings.Join(steps, "\n"))
	require.Len(t, fired, len(table))
	for _, step := range steps {
		require.Regexp(t, ` (COMMIT committed|(OPTIMISTIC|NO_BEAN) \w+ COMMIT conflict|failed)$`, step)
	}
}

func awaitReplicas(t *testing.T, replicas []*testproc.Process, text string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for _, p := range replicas {
		printed := func() bool { return strings.Contains(p.Output(), text) }
		// A replica exits when it is done, which can end the wait.
		err := p.Await(ctx, text, printed)
		require.True(t, printed(), "%v", err)
	}
}

// without returns the values that others lacks.
func without(values, others []string) []string {
	return slices.DeleteFunc(slices.Clone(values), func(value string) bool { return slices.Contains(others, value) })
}

// jpaJars installs Spring Data JPA and PostgreSQL's driver for a starter's version of Spring Boot, and returns their class path.
func jpaJars(t *testing.T, starter string) []string {
	t.Helper()
	pom, err := os.ReadFile(javaClients + "/pom.xml")
	require.NoError(t, err)
	version := string(regexp.MustCompile("<" + starter + `\.version>(.*)</`).FindSubmatch(pom)[1])
	cache, err := os.UserCacheDir()
	require.NoError(t, err)
	dir := filepath.Join(cache, "delay-scheduler", "clients", "jpa-"+version)
	said, err := exec.Command("./jars.sh", dir, "--parent", "org.springframework.boot:spring-boot-starter-parent:"+version,
		"org.springframework.boot:spring-boot-starter-data-jpa", "org.postgresql:postgresql").CombinedOutput()
	require.NoError(t, err, "%s", said)
	return []string{filepath.Join(dir, "libs", "*")}
}
