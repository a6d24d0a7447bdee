//go:build clients

package clients

import (
	"html"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
	"delay-scheduler/internal/testing/testregistry"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
)

const avroGuide = root + "/docs/guides/schema-registry.md"

// card is the masked field of the payments in testdata/avro/Billing.java.
const card = "4242-4242"

// operator has a shell in the directory of client.properties, and a browser.
type operator struct {
	t         *testing.T
	dir, http string
	env       []string
	browser   *webtest.Client
	seen      []string // every command's output and every page
}

// TestSpringAvroGuideRunsAsPrinted uses the guide's files and commands as printed, apart from the addresses.
func TestSpringAvroGuideRunsAsPrinted(t *testing.T) {
	ok, why := testkafka.Available()
	require.True(t, ok, why)
	broker, registry := testkafka.Start(t, testkafka.WithClientCert()), testregistry.Start(t)
	broker.CreateTopic("payments", 2, nil)
	o := newOperator(t, filepath.Dir(broker.JavaClient(t, "payments", broker.Addrs()).Properties))
	settings := printedIn(t, avroGuide, "yaml", "properties_file")

	write(t, o.dir, "scheduler.yaml", strings.Replace(settings, "https://registry:8081", registry.URL, 1))
	o.run(printedIn(t, avroGuide, "sh", "topics create"))
	scheduler := testproc.Run(t, o.shell("exec scheduler run -c scheduler.yaml"))
	require.NoError(t, scheduler.AwaitReady(t.Context(), o.http, patience))

	write(t, o.dir, "application.properties", printedIn(t, avroGuide, "properties", "spring.config.import"))
	program := buildBoot(t, boot4, "avro.Billing", "testdata/avro/Billing.java")
	cmd := bootCommand([]string{"-cp", program.classpath, program.main},
		"spring.kafka.properties.schema.registry.url="+registry.URL,
		"spring.kafka.producer.value-serializer=avro.Billing$Avro", "spring.kafka.consumer.value-deserializer=avro.Billing$Avro",
		"logging.level.org.apache.kafka.common.config=info") // The clients log their settings.
	cmd.Dir = o.dir
	service := testproc.Run(t, cmd)

	dead := testkafka.ReadAll(t, broker, "payments-dlq", 1, patience)[0]
	require.Equal(t, "pay-2 MAX_RETRY_EXCEEDED", text(dead.Key)+" "+text(value(dead, "dlq-reason")))
	require.Contains(t, o.run(printedIn(t, avroGuide, "sh", "EUO")), "pay-2")
	o.logIn()
	o.correct()

	awaitOutput(t, service, "charged pay-1", "charged pay-2")
	require.NoError(t, scheduler.Stop(os.Interrupt, patience))
	_ = service.Stop(syscall.SIGTERM, patience) // A JVM exits with 143 after this signal.
	const charged = ` {"cents": 9007199254740993, "currency": "EUR", "card": "` + card + `", "note": "rent"} [tenant]`
	require.Equal(t, []string{"pay-1" + charged, "pay-2" + charged}, linesAfter("charged ", service))
	require.Equal(t, []string{"pay-2 0", "pay-2 1", "pay-2 2"}, slices.Compact(linesAfter("failed ", service)))
	redelivered := testkafka.ReadOn(t, broker, "payments-billing-redelivery", 3, patience, quiet)
	require.Len(t, redelivered, 3)
	require.Equal(t, dead.Value, redelivered[1].Value)
	require.Equal(t, strings.Replace(text(dead.Value), "EUO", "EUR", 1), text(redelivered[2].Value))
	require.NotEmpty(t, value(redelivered[2], "replay-edited"))
	require.Len(t, testkafka.ReadOn(t, broker, "payments", 2, patience, quiet), 2)

	o.run("scheduler config show -c scheduler.yaml")
	require.Contains(t, service.Output(), "ssl.keystore.password")
	shown := strings.Join(append(o.seen, scheduler.Output()), "\n")
	require.NotContains(t, shown, card)
	for _, password := range []string{testkafka.StorePassword, testkafka.KeyPassword} {
		require.NotContains(t, shown+service.Output(), password)
	}
}

func newOperator(t *testing.T, dir string) *operator {
	address, err := port.Free()
	require.NoError(t, err)
	bin := t.TempDir()
	require.NoError(t, os.Symlink(testproc.Scheduler(t), filepath.Join(bin, "scheduler")))
	o := &operator{t: t, dir: dir, http: address, browser: webtest.New(t, nil, web.Options{})}
	o.env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "SCHEDULER_HTTP_LISTEN="+address)
	o.browser.Handler = &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: address}) }}
	return o
}

func (o *operator) shell(script string) *exec.Cmd {
	cmd := exec.Command("bash", "-eu", "-c", script)
	cmd.Dir, cmd.Env = o.dir, o.env
	return cmd
}

func (o *operator) run(script string) string {
	o.t.Helper()
	output, err := o.shell(script).CombinedOutput()
	require.NoError(o.t, err, "%s\n%s", script, output)
	o.t.Logf("%s\n%s", script, output)
	o.seen = append(o.seen, string(output))
	return string(output)
}

// see checks that a page has loaded, and has each text.
func (o *operator) see(page webtest.Response, texts ...string) webtest.Response {
	o.t.Helper()
	o.seen = append(o.seen, page.HTML)
	require.Equal(o.t, http.StatusOK, page.Status, page.Text())
	for _, want := range texts {
		require.Contains(o.t, page.Text(), want)
	}
	return page
}

// await reloads a page until it has a text.
func (o *operator) await(page webtest.Response, want string) webtest.Response {
	o.t.Helper()
	tick, deadline := time.NewTicker(200*time.Millisecond), time.Now().Add(patience)
	defer tick.Stop()
	for !strings.Contains(page.Text(), want) && time.Now().Before(deadline) {
		<-tick.C
		page = o.browser.Get(page.URL)
	}
	return o.see(page, want)
}

// follow opens the page's first link to a route.
func (o *operator) follow(page webtest.Response, route string) webtest.Response {
	o.t.Helper()
	link := regexp.MustCompile(`href="(` + route + `(\?[^"]*)?)"`).FindStringSubmatch(page.HTML)
	require.NotNil(o.t, link, "no link to %s in: %s", route, page.HTML)
	return o.see(o.browser.Get(html.UnescapeString(link[1])))
}

func (o *operator) logIn() {
	token, err := os.ReadFile(filepath.Join(o.dir, "token"))
	require.NoError(o.t, err)
	o.see(o.browser.Submit(o.browser.Get("login"), "login", url.Values{"token": {strings.TrimSpace(string(token))}, "name": {"on-call"}}))
}

// correct goes from the overview to the dead letter, changes its currency and replays it.
func (o *operator) correct() {
	const edit = "dead-letters-edit"
	groups := o.await(o.follow(o.see(o.browser.Get("")), "dead-letters"), "IllegalStateException")
	record := o.follow(o.follow(groups, "dead-letters-group"), "dead-letters-record")
	o.see(record, "no rate for EUO", "Edit and replay")
	o.see(o.browser.Partial(record.URL), `"cents": 9007199254740993`, `"currency": "EUO"`, `"card": "***"`)
	form := o.see(o.follow(record, edit), "Show the difference")
	draft := regexp.MustCompile(`(?s)<textarea[^>]*>\n(.*)</textarea>`).FindStringSubmatch(form.HTML)
	require.NotNil(o.t, draft, form.Text())
	corrected := strings.Replace(html.UnescapeString(draft[1]), "EUO", "EUR", 1)
	review := o.browser.Submit(form, edit, url.Values{"step": {"review"}, "value": {corrected}})
	o.see(review, "Replay with 1 change?", "value.currency", "payments-billing-redelivery", "Replay the edited record")
	o.await(o.see(o.browser.Submit(review, edit, url.Values{"step": {"send"}})), "1 record, edited by on-call")
}
