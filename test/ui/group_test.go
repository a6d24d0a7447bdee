//go:build ui

package ui

import (
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

const dlqProcess = "dlq"

// group is three schedulers and a DLQ service behind a round-robin proxy.
type group struct {
	*world
	processes map[string]*world // by name
	console   string            // the proxy's

	mu    sync.Mutex // guards the rest
	pool  []string   // the addresses to which the proxy sends
	turns map[string]int
}

func startGroup(w *world) *group {
	g := &group{world: w, processes: map[string]*world{}, turns: map[string]int{}}
	for _, name := range []string{"pod-a", "pod-b", "pod-c", dlqProcess} {
		p, dir := *w, w.t.TempDir()
		p.listen = freeAddress(w.t)
		file := filepath.Join(dir, "scheduler.yaml")
		// A killed member keeps its partitions for the session timeout, and records wait for a missing target until give_up_after.
		require.NoError(w.t, os.WriteFile(file, fmt.Appendf(nil, `
kafka: {brokers: [%[1]s]}
group: {id: %[2]s, instance_id: %[3]s, session_timeout: 15m}
sources: [{topics: [%[2]s-delay]}]
forward: {give_up_after: 1h}
dead_letters: {topics: [%[2]s-dlq], data_dir: %[4]q}
http: {listen: %[5]q, token: %[6]q}
log: {format: console}
`, strings.Join(w.broker.Addrs(), ", "), w.orders, name, dir, p.listen, w.token), 0o600))
		args := []string{"run", "-c", file}
		if name == dlqProcess {
			args = append([]string{"dlq"}, args...)
		}
		p.process = testproc.Run(w.t, exec.Command(testproc.Scheduler(w.t), args...))
		g.processes[name], g.pool = &p, append(g.pool, p.listen)
	}
	for _, p := range g.processes {
		require.NoError(w.t, p.process.AwaitReady(w.t.Context(), p.listen, timeout))
	}
	server := httptest.NewServer(&httputil.ReverseProxy{Rewrite: g.route, ErrorLog: log.New(io.Discard, "", 0)})
	w.t.Cleanup(server.Close)
	g.console = server.URL + "/ui/"
	return g
}

// route picks the next process. Navigations have their own turn, so that refreshes cannot make them skip a process.
func (g *group) route(r *httputil.ProxyRequest) {
	g.mu.Lock()
	defer g.mu.Unlock()
	kind := r.In.Header.Get("Sec-Fetch-Mode")
	g.turns[kind]++
	r.SetURL(&url.URL{Scheme: "http", Host: g.pool[g.turns[kind]%len(g.pool)]})
	r.SetXForwarded()
	r.Out.Host = r.In.Host
}

// kill takes a member out of the proxy's pool, as a health check would, and kills it.
func (g *group) kill(name string) {
	g.mu.Lock()
	g.pool = slices.DeleteFunc(g.pool, func(address string) bool { return address == g.processes[name].listen })
	g.mu.Unlock()
	g.processes[name].process.Kill()
	delete(g.processes, name)
}

// awaitOwner waits until each member has one partition, and returns the owner of partition 0.
func (g *group) awaitOwner() (owner string) {
	g.t.Helper()
	g.processes[dlqProcess].await("one partition on each member", func() bool {
		owners := map[int]string{}
		for name, p := range g.processes {
			var status struct{ Partitions []struct{ Partition int } }
			if p.call("/v1/status", "", &status) == nil && len(status.Partitions) == 1 {
				owners[status.Partitions[0].Partition] = name
			}
		}
		owner = owners[0]
		return len(owners) == 3
	})
	return owner
}

// everyRequestShows waits until a page matches on all processes in a row. From then on no request may hide the fault. It may only call
// a part unknown, because on a loaded machine any member can fall silent for a moment.
func (g *group) everyRequestShows(b *tab, page, pattern string) {
	g.t.Helper()
	want := regexp.MustCompile(pattern)
	shows := func() bool {
		b.open(page)
		return want.MatchString(b.text())
	}
	b.until(func() error {
		for range g.processes {
			if !shows() {
				return fmt.Errorf("%q does not match %q", page, pattern)
			}
		}
		return nil
	})
	for range g.processes {
		b.open(page)
		seen := value[struct {
			Text           string
			Green, Unknown bool
		}](b, `({Text: uitest.text(), Green: !!document.querySelector('.headline.ok'), Unknown: !!document.querySelector('.unknown')})`)
		require.False(g.t, seen.Green, seen.Text)
		require.True(g.t, want.MatchString(seen.Text) || seen.Unknown, "%q does not match: %s", pattern, seen.Text)
	}
}

func TestConsoleShowsWholeGroupOnEveryMember(t *testing.T) {
	t.Parallel()
	broker := sharedBroker(t)
	w := &world{t: t, broker: broker, orders: "orders-" + strings.ToLower(rand.Text()[:6]), token: token}
	for suffix, partitions := range map[string]int{"": 1, "-delay": 3, "-dlq": 1} {
		broker.CreateTopic(w.orders+suffix, partitions, map[string]string{"retention.ms": "-1"})
	}
	on := func(partition int32, r *kgo.Record) *kgo.Record {
		r.Partition = partition
		return r
	}
	// A new group holds an overdue record that is older than the retention of commits.
	old := w.order("held", time.Now().AddDate(0, 0, -11))
	old.Timestamp = time.Now().AddDate(0, 0, -12)
	testkafka.ProduceTo(t, broker, on(0, old))
	for i := range 6 {
		testkafka.ProduceTo(t, broker, on(int32(i%3), w.order("order-"+strconv.Itoa(i), time.Now().Add(time.Duration(30+4*i)*time.Minute))))
	}
	w.produceGroup("GatewayTimeout", 2)
	g := startGroup(w)
	faulty := g.awaitOwner()
	healthy := slices.DeleteFunc(slices.Sorted(maps.Keys(g.processes)), func(name string) bool { return name == faulty || name == dlqProcess })[0]

	b := newTab(t, g.console)
	b.logIn("anna")
	g.everyRequestShows(b, "", "wait for your decision.*"+faulty)
	b.see("2 dead letters are open", "Pending 7 In 3 partitions")
	g.everyRequestShows(b, "cluster", "Held records.*"+w.orders+`-delay/0 0 to \d+ Until \S+ \S+ UTC 1 `)

	lost := w.order("lost", time.Now())
	lost.Headers[0].Value = []byte(w.orders + "-missing")
	testkafka.ProduceTo(t, broker, on(0, lost))
	g.everyRequestShows(b, "", "A target does not accept records.*"+faulty+" "+w.orders+"-missing")
	g.everyRequestShows(b, "targets", w.orders+"-missing (no such topic )?Failing.*Reported by "+faulty)
	b.audit("group-targets")

	g.selectMember(b, healthy)
	g.changeThroughProxy(b)

	store, other := newTab(t, g.processes[dlqProcess].console()), newTab(t, g.processes[healthy].console())
	store.logIn("anna")
	store.follow(link("^Dead letters$"))
	store.see("GatewayTimeout")
	other.logIn("anna")
	other.follow(link("^Dead letters$"))
	_, port, _ := strings.Cut(g.processes[dlqProcess].listen, ":")
	other.see("The dead letters are on another process", port)
	other.audit("group-dead-letters-elsewhere")

	b.errors.expect("status of 502|Error Code 502") // A refresh may be under way.
	g.kill(faulty)
	g.everyRequestShows(b, "", "(?i)part of the group is unknown.*silent.*"+faulty+".*or more Incomplete")
	b.audit("group-overview-unknown")
	g.everyRequestShows(b, "targets", "The counts are incomplete.*no current report from "+faulty)
	g.everyRequestShows(b, "cluster", w.orders+"-delay/0 "+faulty+" unknown")
	b.audit("group-cluster-unknown")
}

// selectMember checks that a selected member stays selected, and that its page still names the group's problem.
func (g *group) selectMember(b *tab, name string) {
	b.follow(link("^Overview$"))
	b.click(button("^Whole group:"))
	b.audit("group-picker")
	b.follow(link("^" + name + " .+"))
	b.seeMatch("Whole group: (Records are late|Some records are blocked).*Member: " + name + ".*Pending 2 In 1 partition")
	b.audit("group-overview-member")

	r := g.order("later", time.Now().Add(time.Hour))
	for partition := range int32(3) {
		testkafka.ProduceTo(g.t, g.broker, &kgo.Record{Topic: r.Topic, Partition: partition, Headers: r.Headers[:2]})
	}
	b.see("Pending 3 In 1 partition") // without a reload
	for _, section := range []string{"Pending", "Targets", "Dead letters", "Cluster"} {
		b.follow(link("^" + section + "$"))
		require.Equal(g.t, name, b.location().Query().Get("member"), section)
	}
	b.see("owned by " + name)
	b.click(button("^Member:"))
	b.follow(link("^Whole group$"))
	b.see("Whole group: 3 members")
}

// changeThroughProxy pauses and resumes a target, and cancels a record. Each preview and its confirmation reach different processes.
func (g *group) changeThroughProxy(b *tab) {
	b.follow(link("^Targets$"))
	b.follow(link("^Pause " + g.orders + "$"))
	b.follow(button("^Pause target$"))
	g.everyRequestShows(b, "targets", g.orders+" Paused By anna")
	b.follow(link("^Resume " + g.orders + "$"))
	b.follow(button("^Resume target$"))
	b.seeMatch(g.orders + " is resumed|is stored, but not confirmed")

	b.open("pending?key=order-1")
	b.click(button("^Due in the next"))
	b.see("Whole group: 3 members")
	b.audit("group-pending")
	b.follow(link("^Cancel all"))
	b.follow(button("^Cancel 1 record"))
	b.see("1 record was cancelled")
}
