package testclock

import (
	"context"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testproc"
)

func freeAddress(t *testing.T) string {
	address, err := port.Free()
	require.NoError(t, err)
	return address
}

func TestBadStepIsRefusedAndMovesNothing(t *testing.T) {
	t.Parallel()
	d := start(t)
	d.produce(schedule("often", "1h", "schedule-start", time.Now().Add(time.Hour).UTC().Format(time.RFC3339)), delayed(0, "kept", time.Hour))

	for body, want := range map[string]string{
		`{"by":"-1s"}`:                            "backwards",
		`{"to":"2020-01-01T00:00:00Z"}`:           "backwards",
		`{"to":"9999-01-01T00:00:00Z"}`:           "too_far",
		`{"by":"1000d"}`:                          "too_many_runs",
		`{"by":"soon"}`:                           "request",
		`{"to":"tomorrow"}`:                       "request",
		`{"by":"1h","to":"2100-01-01T00:00:00Z"}`: "request",
		`{}`: "request",
	} {
		status, answer := d.request(http.MethodPost, "/v1/dev/advance", body)
		require.Equal(t, 4, status/100, body)
		require.Contains(t, answer, `"`+want+`"`, body)
	}

	require.Zero(t, d.offset())
	require.NoFileExists(t, filepath.Join(d.data, "test-clock"))
	require.Equal(t, map[string]int{"orders": 2}, d.advance("90m"))
}

func TestRoutesNeedTheToken(t *testing.T) {
	t.Parallel()
	const operator, viewer = "the-token-of-an-operator", "the-token-of-a-viewer"
	plain := start(t)
	guarded := start(t, "--set", "http.token="+operator, "--set", "http.read_token="+viewer)
	for _, d := range []*dev{plain, guarded} {
		for _, d.token = range []string{"", "wrong"} {
			for path, method := range map[string]string{"clock": http.MethodGet, "advance": http.MethodPost, "advertise": http.MethodPut} {
				status, _ := d.request(method, "/v1/dev/"+path, `{"by":"1h"}`)
				require.Equal(t, http.StatusUnauthorized, status, path)
			}
		}
	}

	guarded.token = viewer
	status, _ := guarded.request(http.MethodPost, "/v1/dev/advance", `{"by":"1h"}`)
	require.Equal(t, http.StatusForbidden, status)
	require.Zero(t, guarded.offset())
	guarded.token = operator
	guarded.advance("1h")
}

func TestOnlyDevWithTheFlagHasATestClock(t *testing.T) {
	t.Parallel()
	d := launch(t, t.TempDir())
	out, err := run(t, "dev", "advance", "1h", "-c", d.Config)
	require.Error(t, err)
	require.Contains(t, out, "has no test clock")
	out, err = run(t, "run", "--test-clock")
	require.Error(t, err)
	require.Contains(t, out, "unknown flag")

	address := freeAddress(t)
	service := testproc.Run(t, exec.Command(testproc.Scheduler(t), "run", "--topic", "orders", "--brokers", d.Brokers, "--set", "http.listen="+address, "--set", "group.id=other"))
	other := &dev{t: t, HTTP: "http://" + address}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	var status int
	require.NoError(t, service.Await(ctx, "an answer", func() bool {
		status, _, err = other.send(ctx, http.MethodPost, "/v1/dev/advance", `{"by":"1h"}`)
		return err == nil
	}))
	require.Equal(t, http.StatusNotFound, status)
}

func TestMovedClockSurvivesKillAndNeedsTheFlag(t *testing.T) {
	t.Parallel()
	d := start(t)
	d.produce(delayed(0, "first", time.Hour), delayed(0, "second", 3*day), schedule("run", "24h", "schedule-start", time.Now().Add(-day-time.Hour).UTC().Format(time.RFC3339)))
	require.Regexp(t, `orders +3`, d.cli("dev", "advance", "2d"))
	d.Kill()
	config, err := os.ReadFile(d.Config)
	require.NoError(t, err)

	out, err := run(t, devArgs(d.data)...)
	require.Error(t, err)
	require.Contains(t, out, "add --test-clock")
	unchanged, err := os.ReadFile(d.Config)
	require.NoError(t, err)
	require.Equal(t, config, unchanged)

	d = startIn(t, d.data)
	require.Equal(t, 2*day, d.offset())
	to := d.now().Add(25 * time.Hour)
	d.cli("dev", "advance", to.Format(time.RFC3339Nano))
	require.False(t, d.now().Before(to))
	require.Equal(t, []string{"first", "run", "run", "run", "second"}, d.values("orders"))

	require.NoError(t, d.stdin.Close())
	require.NoError(t, d.Wait())
}

func TestDevWorksWhateverItAdvertises(t *testing.T) {
	t.Parallel()
	listen := freeAddress(t)
	mapped := freeAddress(t) // Nothing listens there, as with a port that is mapped only outside a container.
	d := start(t, "--listen", listen, "--advertise", mapped)
	require.Equal(t, mapped, d.Brokers)
	d.Brokers = listen
	advertised := func() string {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), d.client().SeedBrokers()[0])
		require.NoError(t, err)
		return net.JoinHostPort(resp.Brokers[0].Host, strconv.Itoa(int(resp.Brokers[0].Port)))
	}
	require.Equal(t, mapped, advertised())
	d.cli("send", "--topic", "orders-delay", "--target", "orders", "--delay", "1h", "inside")
	require.Equal(t, map[string]int{"orders": 1}, d.advance("1h"))

	status, _ := d.request(http.MethodPut, "/v1/dev/advertise", `{"address":"0.0.0.0:9092"}`)
	require.Equal(t, http.StatusBadRequest, status)
	status, _ = d.request(http.MethodPut, "/v1/dev/advertise", `{"address":"`+listen+`"}`)
	require.Equal(t, http.StatusNoContent, status)
	require.Equal(t, listen, advertised())
	require.Equal(t, []string{"inside"}, d.values("orders"))
}
