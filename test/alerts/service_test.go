package alerts

import (
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

const partitions = 4

var deliveryModes = []string{"at-least-once", "exactly-once"}

// service is a scheduler group. Its name is also that of its business topic.
type service struct {
	*timeline
	broker   testkafka.Broker
	name     string
	settings string
	unchosen bool // The configuration names the target neither as a business topic nor in targets.allow.
}

func newService(l *timeline, broker testkafka.Broker, settings string) *service {
	s := &service{timeline: l, broker: broker, name: testkafka.UniqueName(l.t), settings: settings}
	for _, suffix := range []string{"", "-delay", "-retry", "-dlq"} {
		broker.CreateTopic(s.name+suffix, partitions, testkafka.LogAppendTime())
	}
	return s
}

// as returns a label with the service's name.
func (s *service) as(label string) string { return fmt.Sprintf("%s=%q", label, s.name) }

func (s *service) command(addr string, args ...string) *exec.Cmd {
	business := s.name
	allow := s.name
	if s.unchosen {
		business += "-other"
		allow += "*"
	}
	config := write(s.t, fmt.Sprintf(`
kafka: {brokers: [%q], metadata_refresh: 1s}
group: {id: %[2]s}
sources:
  - {topics: [%[2]s-delay], business_topic: %[6]s, dead_letter_topic: %[2]s-dlq, max_delay: 1h}
  - {topics: [%[2]s-retry], business_topic: %[6]s, dead_letter_topic: %[2]s-dlq, max_delay: 1h, retry: {max_attempts: 3, max_interval: 1m}}
targets: {allow: [%[7]q]}
dead_letters: {topics: [%[2]s-dlq], data_dir: %[3]q}
http: {listen: %[4]q}
%[5]s
`, s.broker.Addrs()[0], s.name, s.t.TempDir(), addr, s.settings, business, allow))
	return exec.Command(testproc.Scheduler(s.t), append(args, "-c", config)...)
}

// start runs a process, has it scraped, and waits until it is ready.
func (s *service) start(instance string, args ...string) server {
	s.t.Helper()
	addr := freeAddress(s.t)
	p := server{testproc.Run(s.t, s.command(addr, args...)), s.t, addr}
	s.add(instance, func() string { return p.get("/metrics") })
	p.awaitMetric("delay_scheduler_ready 1")
	return p
}

// send spreads n records over the partitions of one of the service's topics. A header is name=value.
func (s *service) send(suffix string, n int, headers ...string) {
	records := testkafka.Numbered(s.name+suffix, 0, 0, n)
	for i, r := range records {
		r.Partition = int32(i % partitions)
		for _, h := range headers {
			name, value, _ := strings.Cut(h, "=")
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
	}
	testkafka.ProduceTo(s.t, s.broker, records...)
}

// schedule sends n records that were due some time ago.
func (s *service) schedule(n int, ago time.Duration, headers ...string) {
	s.send("-delay", n, append(headers, "target-topic="+s.name, fmt.Sprint("deliver-at=", time.Now().Add(-ago).UnixMilli()))...)
}

// awaitStatus waits until "scheduler status" has a verdict and a text.
func (s *service) awaitStatus(verdict, text string) {
	s.t.Helper()
	for deadline := time.Now().Add(testkafka.Timeout); ; {
		out, _ := s.command("127.0.0.1:0", "status", "-o", "json").CombinedOutput() // The exit code is the verdict.
		_, first, _ := strings.Cut(string(out), `"verdict": "`)
		if strings.HasPrefix(first, verdict) && strings.Contains(first, text) {
			return
		}
		require.True(s.t, time.Now().Before(deadline), "want %s and %q in\n%s", verdict, text, out)
	}
}

// awaitDLQOffsets waits until a member exports at least n as the end of the dead-letter topic.
func (s *service) awaitDLQOffsets(member server, n int) {
	s.t.Helper()
	member.awaitSum(fmt.Sprintf(`stage_end_offset{business=%q,stage="dlq"`, s.name), n)
}

// sum adds up the series that begin with delay_scheduler_ and prefix.
func (s server) sum(prefix string) (total int, found bool) {
	for line := range strings.Lines(s.get("/metrics")) {
		if strings.HasPrefix(line, "delay_scheduler_"+prefix) {
			value, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
			require.NoError(s.t, err)
			total += int(value)
			found = true
		}
	}
	return total, found
}

func (s server) awaitSum(prefix string, least int) {
	s.t.Helper()
	s.await(fmt.Sprint(prefix, " >= ", least), func() bool {
		total, found := s.sum(prefix)
		return found && total >= least
	})
}

func (s server) stop() {
	s.t.Helper()
	require.NoError(s.t, s.Stop(syscall.SIGTERM, testkafka.Timeout))
}
