//go:build compat

package compat

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"delay-scheduler/internal/testing/testkafka"
)

// recording is what a release left behind in one test. Its archive has:
//
//	broker/       the embedded broker's data directory: logs, topic ids, leader epochs and commits
//	data/         the SQLite store, or the data directory of "scheduler dev"
//	postgres.sql  the PostgreSQL store
//	truth.json    the type truth
type recording struct {
	// The broker, which a restore replaces for all copies of the deployment. It is nil for "scheduler dev".
	*testkafka.FakeCluster
	archive, dir string
	truth        truth
	shift        time.Duration // from the machine's clock to the recording's
}

// truth is what the test knew when the release had stopped.
type truth struct {
	Time    time.Time
	Values  []any               // the variables that were passed to stored
	Answers map[string][]string // of the release's commands, by their arguments
}

// recordings returns the directory with the archives of a test and its subtests.
func (v version) recordings(t *testing.T) string {
	test, _, _ := strings.Cut(t.Name(), "/")
	return filepath.Join("testdata", "stored", v.name+"-"+v.commit()[:7], strings.TrimPrefix(test, "Test"))
}

func (v version) newRecording(t *testing.T) *recording {
	name := strings.Join(strings.Split(t.Name(), "/")[1:], "-")
	return &recording{archive: filepath.Join(v.recordings(t), name+".tar.zst"), dir: t.TempDir()}
}

func (r *recording) startBroker(t *testing.T) {
	const never = "2000000000" // This broker has the machine's clock, by which all recorded data may have expired.
	r.FakeCluster = testkafka.Fake(t, kfake.DataDir(filepath.Join(r.dir, "broker")), kfake.BrokerConfigs(map[string]string{
		"log.cleaner.backoff.ms": never, "offsets.retention.check.interval.ms": never,
		"group.min.session.timeout.ms": "100", "group.max.session.timeout.ms": "1800000",
	}))
}

// stored runs write, in which v stores data and stops. For a recorded release it restores that data instead, and sets the
// variables as write left them. The deployment's clock then goes on from the time of the recording.
func (d *deployment) stored(v version, write func(), variables ...any) {
	t, r := d.t, d.recording
	t.Helper()
	if !v.recorded {
		write()
		return
	}
	if v.binary == "" {
		r.stopBroker()
		d.restore(variables)
	} else {
		write()
		r.stopBroker()
		d.save(variables)
	}
	if r.FakeCluster != nil {
		r.startBroker(t)
	}
}

func (r *recording) stopBroker() {
	if r.FakeCluster != nil {
		r.Close()
	}
}

// save writes the archive when the test ends, because the release's commands may still give answers.
func (d *deployment) save(variables []any) {
	t, r := d.t, d.recording
	r.truth = truth{Time: time.Now().UTC(), Answers: map[string][]string{}}
	values, err := json.Marshal(variables)
	require.NoError(t, err)
	r.truth.Values = decode[[]any](t, string(values))
	if r.FakeCluster != nil {
		keepOnlyTransactions(t, filepath.Join(r.dir, "broker", "session_state.json"))
	}
	saved := t.TempDir()
	require.NoError(t, os.CopyFS(saved, os.DirFS(r.dir)))
	if d.postgres != "" {
		require.NoError(t, os.WriteFile(filepath.Join(saved, "postgres.sql"), d.dumpPostgres(), 0o600))
	}
	t.Cleanup(func() {
		text, err := json.Marshal(r.truth)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(saved, "truth.json"), text, 0o600))
		pack(t, saved, r.archive)
	})
}

// keepOnlyTransactions removes from the broker's sessions what it would time by the machine's clock: killed members, and the
// start of an open transaction.
func keepOnlyTransactions(t *testing.T, path string) {
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return
	}
	require.NoError(t, err)
	sessions := decode[struct{ InProgressTxns []map[string]json.RawMessage }](t, string(text))
	for _, transaction := range sessions.InProgressTxns {
		delete(transaction, "txStart")
	}
	text, err = json.Marshal(sessions)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, text, 0o600))
}

func (d *deployment) restore(variables []any) {
	t, r := d.t, d.recording
	require.NoError(t, os.RemoveAll(r.dir))
	unpack(t, r.archive, r.dir)
	text, err := os.ReadFile(filepath.Join(r.dir, "truth.json"))
	require.NoError(t, err)
	r.truth.Values = variables // The decoder writes through these pointers.
	require.NoError(t, json.Unmarshal(text, &r.truth))
	require.Len(t, r.truth.Values, len(variables), "the test has changed since its recording")
	if d.postgres != "" {
		dump, err := os.ReadFile(filepath.Join(r.dir, "postgres.sql"))
		require.NoError(t, err)
		_, schema := d.postgresSchema()
		db := d.openStore()
		_, err = db.Exec(strings.ReplaceAll(string(dump), recordedSchema, schema))
		require.NoError(t, errors.Join(err, db.Close()))
	}
	_, err = shiftedScheduler() // before the clock starts, because the build can take minutes
	require.NoError(t, err)
	r.shift = time.Until(r.truth.Time).Truncate(time.Second) + time.Second
}

// recall returns what ask returns for v. For a recorded release, that is the answer at the time of the recording.
func (d *deployment) recall(v version, question string, ask func() []string) []string {
	d.t.Helper()
	if !v.recorded {
		return ask()
	}
	answers := d.recording.truth.Answers
	if v.binary != "" {
		answer := ask()
		if answers != nil { // Otherwise the question is part of what stored skips.
			answers[question] = answer
		}
		return answer
	}
	require.Contains(d.t, answers, question, "the test has changed since its recording")
	return answers[question]
}

// now returns the time on the deployment's clock.
func (d *deployment) now() time.Time {
	if d.recording == nil {
		return time.Now()
	}
	return time.Now().Add(d.recording.shift)
}

// shiftedScheduler builds this checkout with a time.Now that adds the seconds in TEST_CLOCK_SHIFT. The test clock would not
// do, because retention, leases, rate limits and "scheduler run" do not follow it.
var shiftedScheduler = sync.OnceValues(func() (string, error) {
	goroot, err := output(current.dir, "go", "env", "GOROOT")
	if err != nil {
		return "", err
	}
	original := filepath.Join(strings.TrimSpace(goroot), "src", "time")
	source, err := os.ReadFile(filepath.Join(original, "time.go"))
	if err != nil {
		return "", err
	}
	const reading = "sec, nsec, mono := runtimeNow()"
	if bytes.Count(source, []byte(reading)) != 1 {
		return "", fmt.Errorf("shift the clock: %s has no line %q: adapt shiftedScheduler to this version of Go", original, reading)
	}
	dir := filepath.Join(current.dir, ".cache", "compat", "shifted")
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{
		filepath.Join(original, "time.go"):  filepath.Join(dir, "time.go.txt"),
		filepath.Join(original, "shift.go"): filepath.Join(current.dir, "test/compat/testdata/shift.go.txt"),
	}})
	err = errors.Join(err, os.MkdirAll(dir, 0o755),
		os.WriteFile(filepath.Join(dir, "time.go.txt"), bytes.Replace(source, []byte(reading), []byte(reading+"; sec += shift"), 1), 0o600),
		os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600))
	if err != nil {
		return "", err
	}
	binary := filepath.Join(dir, "scheduler")
	_, err = output(current.dir, "go", "build", "-overlay", filepath.Join(dir, "overlay.json"), "-ldflags=-w", "-o", binary, "./cmd/scheduler")
	return binary, err
})

// recordedSchema stands in a dump for the schema, which is another in each test.
const recordedSchema = "recorded_schema"

func (d *deployment) postgresSchema() (server, schema string) {
	u, err := url.Parse(d.postgres)
	require.NoError(d.t, err)
	query := u.Query()
	schema = query.Get("search_path")
	query.Del("search_path")
	u.RawQuery = query.Encode()
	return u.String(), schema
}

// notSQL matches a dump's comments and its commands for psql.
var notSQL = regexp.MustCompile(`(?m)^(--|\\(un)?restrict ).*\n`)

func (d *deployment) dumpPostgres() []byte {
	server, schema := d.postgresSchema()
	dump, err := output("", "pg_dump", "--inserts", "--no-owner", "--schema", schema, server)
	require.NoError(d.t, err)
	return []byte(strings.ReplaceAll(notSQL.ReplaceAllString(dump, ""), schema, recordedSchema))
}

func pack(t *testing.T, dir, archive string) {
	var packed bytes.Buffer
	compressor, err := zstd.NewWriter(&packed, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	require.NoError(t, err)
	files := tar.NewWriter(compressor)
	require.NoError(t, errors.Join(files.AddFS(os.DirFS(dir)), files.Close(), compressor.Close()))
	require.NoError(t, os.MkdirAll(filepath.Dir(archive), 0o755))
	require.NoError(t, os.WriteFile(archive, packed.Bytes(), 0o644))
}

func unpack(t *testing.T, archive, dir string) {
	packed, err := os.ReadFile(archive)
	require.NoError(t, err)
	decompressor, err := zstd.NewReader(bytes.NewReader(packed))
	require.NoError(t, err)
	defer decompressor.Close()
	files := tar.NewReader(decompressor)
	for {
		file, err := files.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		require.NoError(t, err)
		path := filepath.Join(dir, file.Name)
		if file.Typeflag == tar.TypeDir {
			require.NoError(t, os.MkdirAll(path, 0o700))
			continue
		}
		content, err := io.ReadAll(files)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(path, content, 0o600))
	}
}
