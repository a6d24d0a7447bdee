package security

import (
	"context"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

// The principals of TestMissingACLIsNamed.
const (
	asMember   = "member"
	asOperator = "operator"
	asStranger = "stranger" // has no ACL
)

const deniedConfig = `
kafka:
  brokers: [%q]
  metadata_refresh: 1s
  sasl: {mechanism: plain, username: %s, password: %s}
group: {id: shop}
targets: {allow: [orders]}
http: {token: %s}
dead_letters: {data_dir: %q}
`

const consoleToken = "a-token-that-is-long-enough-0123456789"

// denials runs the binary as several principals on a broker that denies by default.
type denials struct {
	broker *testkafka.Cluster
	dir    string
	names  *config.Config // of the group's own topics
}

// The steps share one broker and build on each other's ACLs.
func TestMissingACLIsNamed(t *testing.T) {
	testkafka.NeedLaunch(t)
	b := testkafka.Start(t, testkafka.WithSASL(testkafka.Plain), testkafka.WithACLs(),
		testkafka.WithUser(asMember, password), testkafka.WithUser(asOperator, password), testkafka.WithUser(asStranger, password))
	d := denials{broker: b, dir: t.TempDir(), names: config.Default()}
	d.names.Group.ID = "shop"
	for _, who := range []string{asMember, asOperator, asStranger} {
		d.configure(t, who, "")
	}
	for _, topic := range []string{"orders", "orders-delay", "orders-dlq"} {
		b.CreateTopic(topic, 1, testkafka.LogAppendTime())
	}
	d.grant(asMember, kadm.OpRead, "orders-delay")
	d.grant(asMember, kadm.OpWrite, "orders", "orders-dlq")
	d.grant(asMember, kadm.OpAll, d.names.StatusTopic(), d.names.ProgressTopic())
	d.grant(asOperator, kadm.OpRead, "orders-delay", d.names.StatusTopic(), d.names.ProgressTopic())
	d.grant(asOperator, kadm.OpDescribe, "orders")
	d.grant(asOperator, kadm.OpAll, d.names.StateTopic())
	b.Grant(testkafka.Access{User: asMember, Group: "shop", Operation: kadm.OpRead}, testkafka.Access{User: asOperator, Group: "shop", Operation: kadm.OpDescribe})
	console := d.serve(t, asMember, "run")
	d.send(t, "later", "3600000")
	d.send(t, "broken", "soon")
	testkafka.ReadAll(t, b, "orders-dlq", 1, patience)

	t.Run("changes", func(t *testing.T) { d.changes(t, console) })
	t.Run("reads", d.reads)
	t.Run("hidden source", d.hiddenSource)
	t.Run("search", func(t *testing.T) { d.search(t, console) })
	t.Run("replay", d.replay)
	t.Run("pause", func(t *testing.T) { d.pause(t, console) })
}

func (d denials) changes(t *testing.T, console browser) {
	const missing = "grant Write on topic orders-delay"
	const cancel = "pending-change?action=cancel&at=orders-delay/0/0"
	d.expect(t, asMember, "check -o json", 0, "WRITE is not allowed: the console and the API cannot cancel", "group shop-accepted", "topic "+d.names.StateTopic())
	d.expect(t, asOperator, "pending cancel orders-delay/0/0 --yes", 1, "nothing was changed", missing)
	d.expect(t, asOperator, "pending release orders-delay/0/0 --yes", 1, "nothing was changed", missing)
	d.expect(t, asOperator, "send --topic orders-delay --target orders --delay 1h v", 1, missing)
	refused := console.submit(t, cancel)
	require.Contains(t, refused, missing)
	require.NotContains(t, refused, "brokers are running")
	require.NotContains(t, refused, "Not confirmed")
	require.Contains(t, console.submit(t, "targets-pause?target=orders"), "A Kafka ACL is missing")

	d.grant(asMember, kadm.OpWrite, "orders-delay")
	require.Contains(t, console.submit(t, cancel), "The record will not be sent")
	out, _ := d.run(t, asMember, "check -o json")
	require.NotContains(t, out, "cannot cancel")
}

func (d denials) reads(t *testing.T) {
	const missing = "grant Read on topic orders-dlq"
	d.expect(t, asOperator, "dlq list --scan --key broken", 1, "cannot look", missing)
	d.expect(t, asOperator, "stages", 3, missing)
	d.expect(t, asMember, "dlq list --scan --key broken", 1, missing) // It sees the topic, but may only write to it.
	for _, line := range []string{"dlq list --scan", "stages", "pending list", "offsets show"} {
		d.expect(t, asStranger, line, 1, "cannot look", "grant Read")
	}
	d.grant(asOperator, kadm.OpRead, "orders-dlq")
	d.expect(t, asOperator, "dlq list --scan --key broken", 0, "orders-dlq/0/0")
	d.expect(t, asOperator, "stages", 0, "orders-dlq")
}

func (d denials) hiddenSource(t *testing.T) {
	const missing = "grant Read on topic ship-delay"
	d.broker.CreateTopic("ship-delay", 1, nil)
	d.dir = t.TempDir()
	d.configure(t, asOperator, "sources: [{topics: [orders-delay, ship-delay]}]")
	for line, flag := range map[string]string{"pending list": "--source", "pending stats": "--source", "offsets show": "--topic"} {
		d.expect(t, asOperator, line, 1, missing, "select only the other topics with "+flag)
		d.expect(t, asOperator, line+" "+flag+" orders-delay", 0)
	}
	d.expect(t, asOperator, "topics plan --topic ship --partitions 1 --replication 1", 1, "describe topic ship", "topics export")
}

// The member may read neither the target nor the dead letters, and still finds a pending record.
func (d denials) search(t *testing.T, console browser) {
	d.send(t, "order-1", "3600000")
	out, _ := d.run(t, asOperator, "pending list --key order-1")
	position := regexp.MustCompile(`orders-delay/0/\d+`).FindString(out)
	require.NotEmpty(t, position, out)
	for _, pasted := range []string{"order-1 ", " order-1", position} {
		t.Run(pasted, func(t *testing.T) {
			require.Regexp(t, `order-1.*1 waiting`, console.get(t, "history?q="+url.QueryEscape(pasted)))
		})
	}
	require.Contains(t, console.get(t, "pending?key=order-1+"), position)
}

// replay grants what each error names, until the replay works.
func (d denials) replay(t *testing.T) {
	const replay = "dlq replay orders-dlq/0/0 --scan --again --yes"
	d.broker.Grant(testkafka.Access{User: asOperator, Group: "shop.dead-letters", Operation: kadm.OpRead})
	d.expect(t, asOperator, "check -o json", 1, "dead letters cannot be replayed to it", "group shop.replay", "group shop.replay.owner")
	d.expect(t, asOperator, replay, 1, "grant Write on topic orders-delay")
	d.grant(asOperator, kadm.OpWrite, "orders-delay")
	for next, missing := range []string{"shop.replay.scan", "shop.replay.owner"} {
		d.expect(t, asOperator, replay, 1, "grant Read on group "+missing)
		d.broker.Grant(testkafka.Access{User: asOperator, Group: "shop.replay", Prefixed: true, Operation: []kadm.ACLOperation{kadm.OpDescribe, kadm.OpRead}[next]})
	}
	d.expect(t, asOperator, replay, 1, "grant Write on transactional-id shop.replay.orders-dlq", "lacks DescribeConfigs")
	d.grant(asOperator, kadm.OpDescribeConfigs, "orders-delay")
	d.expect(t, asOperator, replay, 0, "1 of 1 dead letter sent")
	d.expect(t, asOperator, "check -o json", 1, "replays to it use transactions", "transactional-id shop.replay.*")
	d.grant(asOperator, kadm.OpRead, "orders")
	d.grant(asOperator, kadm.OpDescribeConfigs, "orders")
	out, _ := d.run(t, asOperator, "check -o json")
	require.NotContains(t, out, "be replayed")
	require.NotContains(t, out, "replays to it")
}

func (d denials) pause(t *testing.T, console browser) {
	d.expect(t, asOperator, "targets pause orders --wait 6s", 1, "not confirmed")
	d.send(t, "during", "1")
	testkafka.ReadAll(t, d.broker, "orders", 1, patience)
	d.await(t, "status", "A pause is not in force")
	d.expect(t, asOperator, "status", 1, "CRITICAL", "pause not in force")
	d.expect(t, asOperator, "targets list", 1, "pause not in force", "Read and Write on topic "+d.names.StateTopic())
	d.expect(t, asMember, "targets list", 3, "pauses are not shown")
	console.await(t, "targets", "a pause is not in force on this member")
	console.await(t, "", "The stored pauses cannot be read")
	other := d.serve(t, asOperator, "dlq run")
	other.await(t, "targets", "Pause not in force")
	other.await(t, "", "A pause is not in force")

	d.grant(asMember, kadm.OpAll, d.names.StateTopic())
	d.await(t, "status", "1 target is paused")
	d.expect(t, asOperator, "targets list", 0, "paused")
}

func (d denials) configure(t *testing.T, who, more string) {
	text := fmt.Sprintf(deniedConfig, d.broker.Addrs()[0], who, password, consoleToken, d.dir) + more
	if !strings.Contains(more, "sources:") {
		text += "\nsources: [{topics: ['*-delay']}, {topics: ['*-retry'], retry: {}}]\n"
	}
	require.NoError(t, os.WriteFile(filepath.Join(d.dir, who+".yaml"), []byte(text), 0o600))
}

func (d denials) grant(who string, operation kadm.ACLOperation, topics ...string) {
	for _, topic := range topics {
		d.broker.Grant(testkafka.Access{User: who, Topic: topic, Operation: operation})
	}
}

func (d denials) send(t *testing.T, key, delay string) {
	testkafka.Produce(t, d.broker, &kgo.Record{Topic: "orders-delay", Key: []byte(key), Value: []byte("v"), Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte("orders")}, {Key: "delay-ms", Value: []byte(delay)},
	}})
}

func (d denials) command(ctx context.Context, t *testing.T, who, line string) *exec.Cmd {
	return exec.CommandContext(ctx, testproc.Scheduler(t), append(strings.Fields(line), "-c", filepath.Join(d.dir, who+".yaml"))...)
}

// run returns a command's output with its white space collapsed, and its exit code.
func (d denials) run(t *testing.T, who, line string) (string, int) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := d.command(ctx, t, who, line)
	out, _ := cmd.CombinedOutput() // The exit code tells of a failure.
	return strings.Join(strings.Fields(string(out)), " "), cmd.ProcessState.ExitCode()
}

func (d denials) expect(t *testing.T, who, line string, code int, texts ...string) {
	t.Run(who+" "+line, func(t *testing.T) {
		out, got := d.run(t, who, line)
		t.Logf("exit %d: %.700s", got, out)
		for _, text := range texts {
			require.Contains(t, out, text)
		}
		require.Equal(t, code, got)
	})
}

func (d denials) await(t *testing.T, line, text string) {
	t.Helper()
	require.Eventually(t, func() bool {
		out, _ := d.run(t, asOperator, line)
		return strings.Contains(out, text)
	}, patience, 200*time.Millisecond, "%s does not say %q", line, text)
}

// serve starts a service, and logs in to its console.
func (d denials) serve(t *testing.T, who, line string) browser {
	address, err := port.Free()
	require.NoError(t, err)
	cmd := d.command(context.Background(), t, who, line)
	cmd.Env = append(os.Environ(), "SCHEDULER_HTTP_LISTEN="+address)
	p := testproc.Run(t, cmd)
	t.Cleanup(func() { require.NoError(t, p.Stop(os.Interrupt, patience)) })
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	b := browser{client: &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}, base: "http://" + address + "/ui/"}
	require.Eventually(t, func() bool {
		resp, err := b.client.Get("http://" + address + "/readyz")
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	}, patience, 50*time.Millisecond)
	b.post(t, "login", url.Values{"token": {consoleToken}})
	return b
}

type browser struct {
	client *http.Client
	base   string
}

func (b browser) do(t *testing.T, method, path, body, header, value string) string {
	req, err := http.NewRequest(method, b.base+path, strings.NewReader(body))
	require.NoError(t, err)
	req.Header.Set(header, value)
	resp, err := b.client.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return string(text)
}

// get includes the parts that a browser loads later.
func (b browser) get(t *testing.T, path string) string {
	return b.do(t, http.MethodGet, path, "", "HX-Request", "true")
}

func (b browser) post(t *testing.T, path string, form url.Values) string {
	return b.do(t, http.MethodPost, path, form.Encode(), "Content-Type", "application/x-www-form-urlencoded")
}

var hiddenField = regexp.MustCompile(`type="hidden" name="(\w+)" value="([^"]*)"`)

// submit confirms the form of a page.
func (b browser) submit(t *testing.T, path string) string {
	form := url.Values{}
	for _, m := range hiddenField.FindAllStringSubmatch(b.get(t, path), -1) {
		form.Set(m[1], html.UnescapeString(m[2]))
	}
	route, _, _ := strings.Cut(path, "?")
	return b.post(t, route, form)
}

func (b browser) await(t *testing.T, path, text string) {
	t.Helper()
	require.Eventually(t, func() bool { return strings.Contains(b.get(t, path), text) }, patience, 200*time.Millisecond, "%q lacks %q", path, text)
}
