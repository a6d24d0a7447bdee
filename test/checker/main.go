// Command checker runs scheduler processes on a real broker and verifies the delivery guarantees from outside: no
// record is lost, early or changed, none is duplicated beyond what the delivery mode allows, and none is delivered
// after a timely cancel or against a confirmed reschedule. With -cluster it starts three brokers of its own, which it
// also restarts and disconnects. With -attach it only produces and verifies, for schedulers that something else runs.
//
// It uses only the product's command line, configuration keys, status and message protocol. It has its own Kafka
// client, and goes by the broker's append times and its own acknowledgement times. Builds with deliberate faults prove
// that it detects violations (see e2e_test.go).
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"
)

type options struct {
	bin, brokers, dir     string
	records, size         int
	partitions, targets   int
	delay, grace          time.Duration
	overtime              time.Duration
	processes             int
	kills, terms          int
	rate                  int
	seed                  uint64
	commitInterval        time.Duration
	sessionTimeout, pause time.Duration
	extra                 string
	static                bool
	jsonOut               bool
	fault                 string // the deliberate bug to enable in a scheduler built with -tags fault
	resident              int    // resident memory limit of a process in MiB; 0: not checked
	used                  string // the name of a scheduler metric that must be above 0 when the run ends
	pin                   bool
	named, cancelled      float64 // share of records with a name, and share of those that are cancelled
	transaction           time.Duration
	retries, refused      float64 // shares of the records without a delay-name that go to the retry topic, and that must be dead-lettered
	delivery              string
	cluster, mixed        bool
	freezes               int
	restarts, cuts        int
	retention             time.Duration
	trim, keep            bool
	attach, group         string
	lagging, backlog      int
	skewed                float64 // share of records whose producer has a wrong clock
	rolls, changes        int
	pendingCancels        int
	lateness              time.Duration // max_lateness of the delay topic
	retryLateness         time.Duration // max_lateness of the retry topic
	varied, replay        bool
	init                  bool // the processes use the file that `config init` prints
	tenants               int
}

const (
	atLeastOnce = "at-least-once"
	exactlyOnce = "exactly-once"
)

func parse(args []string) (options, error) {
	var o options
	f := flag.NewFlagSet("checker", flag.ContinueOnError)
	f.StringVar(&o.bin, "bin", "bin/scheduler", "scheduler binary")
	f.StringVar(&o.brokers, "brokers", "127.0.0.1:9092", "bootstrap brokers, comma separated")
	f.IntVar(&o.records, "n", 20000, "records, without cancels and replacements")
	f.Float64Var(&o.named, "named", 0, "share of the records that have a delay-name, 0 to 1")
	f.Float64Var(&o.cancelled, "cancel", 0, "share of the named records that are cancelled or replaced, 0 to 1")
	f.DurationVar(&o.transaction, "transaction", 0, "write the cancels behind an open transaction, and abort it this long after the last one")
	f.IntVar(&o.size, "size", 200, "value bytes")
	f.IntVar(&o.partitions, "parts", 12, "partitions of the delay topic")
	f.IntVar(&o.targets, "targets", 4, "target topics")
	f.DurationVar(&o.delay, "delay", 10*time.Second, "delays are uniform in [0,delay]")
	f.DurationVar(&o.grace, "grace", 2*time.Minute, "how long after the last due time a record may still arrive")
	f.DurationVar(&o.overtime, "overtime", 0, "if faults are late, write further records until all are injected, for at most this long")
	f.IntVar(&o.processes, "procs", 2, "scheduler processes")
	f.IntVar(&o.kills, "kill", 0, "SIGKILLs at random moments")
	f.IntVar(&o.terms, "term", 0, "SIGTERMs at random moments")
	f.IntVar(&o.rate, "rate", 0, "records per second, 0: as fast as it goes")
	f.Uint64Var(&o.seed, "seed", uint64(time.Now().UnixNano()), "seed of delays and moments")
	f.DurationVar(&o.commitInterval, "commit-interval", time.Second, "commit.interval of the scheduler")
	f.DurationVar(&o.sessionTimeout, "session-timeout", 10*time.Second, "group.session_timeout of the scheduler")
	f.DurationVar(&o.pause, "pause", 0, "how long a stopped process stays away")
	f.StringVar(&o.extra, "config", "", "YAML appended to the configuration")
	f.BoolVar(&o.pin, "pin", false, "first write a record that stays pending, so that one partition depends on its completed set")
	f.BoolVar(&o.static, "static", true, "give each process a group.instance_id; with false, it derives one")
	f.StringVar(&o.fault, "fault", "", "SCHEDULER_FAULT of a scheduler built with -tags fault")
	f.IntVar(&o.resident, "rss", 0, "MiB that a process may have resident, 0: as many as it likes (Linux)")
	f.StringVar(&o.used, "used", "", "a counter of /metrics that has to be above 0 in the end, such as that of a part that the run is about")
	f.StringVar(&o.delivery, "delivery", atLeastOnce, "delivery of the scheduler: at-least-once or exactly-once")
	f.Float64Var(&o.retries, "retries", 0, "share of the unnamed records that go to a retry topic, 0 to 1")
	f.Float64Var(&o.refused, "refused", 0, "share of the unnamed records that must be dead-lettered, 0 to 1")
	f.BoolVar(&o.mixed, "mixed", false, "give the processes in turn a derived instance id, none and a configured one")
	f.IntVar(&o.freezes, "freeze", 0, "SIGSTOPs that last longer than the session timeout")
	f.BoolVar(&o.cluster, "cluster", false, "start three brokers behind proxies instead of using -brokers (Java)")
	f.IntVar(&o.restarts, "restart", 0, "broker restarts, by SIGKILL and SIGTERM in turn")
	f.IntVar(&o.cuts, "cut", 0, "times that the schedulers' connections to a broker are cut")
	f.DurationVar(&o.retention, "retention", 0, "retention.ms of the sources, which turns carry on")
	f.BoolVar(&o.trim, "trim", false, "let Kafka delete nothing, and delete below the committed offsets instead, so that no downtime can lose a record")
	f.BoolVar(&o.keep, "keep", false, "keep the logs of a run that passes too")
	f.StringVar(&o.attach, "attach", "", "start no scheduler, and use this business topic and its -delay, -retry and -dlq topics, which have -parts partitions; write until standard input ends, where each line is a time in epoch ms, one just before each SIGKILL and one just after it")
	f.StringVar(&o.group, "group", "", "with -attach: the schedulers' group.id")
	f.IntVar(&o.lagging, "lagging", 0, "further targets, which get half of the records and are paused or missing for most of the run")
	f.Float64Var(&o.skewed, "skewed", 0, "share of the records whose producer has a wrong clock, 0 to 1")
	f.IntVar(&o.backlog, "backlog", 0, "further records that are overdue in random order at the start, half of them for a target with a rate limit")
	f.IntVar(&o.rolls, "roll", 0, "rolling restarts that change the retry limit and add a source")
	f.IntVar(&o.changes, "changes", 0, "commands that release or reschedule records, at random moments")
	f.IntVar(&o.pendingCancels, "pending-cancels", 0, "runs of the command pending cancel, at random moments")
	f.DurationVar(&o.lateness, "lateness", 0, "max_lateness of the delay topic; some records must expire, as with -skewed or -lagging")
	f.DurationVar(&o.retryLateness, "retry-lateness", 0, "the same for the retry topic")
	f.BoolVar(&o.varied, "varied", false, "also write values of 1 byte to 300 kB, and use every compression codec in turn")
	f.BoolVar(&o.replay, "replay", false, "replay the dead letters in the end, and compare them again")
	f.BoolVar(&o.init, "init", false, "use the file of config init, with only the targets' settings changed")
	f.IntVar(&o.tenants, "tenants", 0, "tenants among whom the records are spread")
	f.BoolVar(&o.jsonOut, "json", false, "print the verdict as JSON")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	err := o.validate()
	if err != nil {
		fmt.Fprintln(f.Output(), "checker:", err)
	} else if o.attach != "" {
		o.processes, o.targets = 0, 1
	}
	return o, err
}

func (o options) validate() (err error) {
	switch {
	case !(o.named >= 0 && o.named <= 1 && o.cancelled >= 0 && o.cancelled <= 1):
		err = fmt.Errorf("-named is %v and -cancel is %v: use shares from 0 to 1", o.named, o.cancelled)
	case o.named == 0 && (o.cancelled > 0 || o.transaction > 0):
		err = errors.New("-cancel and -transaction need named records: set -named")
	case o.transaction > 0 && o.rate > 0:
		err = errors.New("-transaction needs all records written before the first cancel: remove -rate")
	case !(o.retries >= 0 && o.retries <= 1 && o.refused >= 0 && o.refused <= 1):
		err = fmt.Errorf("-retries is %v and -refused is %v: use shares from 0 to 1", o.retries, o.refused)
	case o.delivery != atLeastOnce && o.delivery != exactlyOnce:
		err = fmt.Errorf("-delivery is %q: use %s or %s", o.delivery, atLeastOnce, exactlyOnce)
	case !o.cluster && (o.restarts > 0 || o.cuts > 0 || o.retention > 0):
		err = errors.New("-restart, -cut and -retention need the checker's own brokers: set -cluster")
	case o.trim && o.retention == 0:
		err = errors.New("-trim needs records that are carried: set -retention")
	case o.attach != "" && (o.rate == 0 || o.group == ""):
		err = errors.New("-attach needs -rate and -group")
	case o.attach != "" && (o.cluster || o.kills+o.terms+o.freezes+o.resident > 0 || o.used != ""):
		err = errors.New("-attach starts no process: remove -cluster, -kill, -term, -freeze, -rss and -used")
	default:
		err = o.validateWorkloads()
	}
	return err
}

func (o options) validateWorkloads() error {
	switch {
	case !(o.skewed >= 0 && o.skewed <= 1):
		return fmt.Errorf("-skewed is %v: use a share from 0 to 1", o.skewed)
	case min(o.lagging, o.backlog, o.rolls, o.changes) < 0:
		return fmt.Errorf("-lagging is %d, -backlog %d, -roll %d and -changes %d: use 0 or more", o.lagging, o.backlog, o.rolls, o.changes)
	case o.overtime < 0:
		return fmt.Errorf("-overtime is %v: use 0 or more", o.overtime)
	case o.overtime > 0 && (o.rate == 0 || o.attach != ""):
		return errors.New("-overtime needs a steady workload and the checker's own faults: set -rate, and remove -attach")
	case o.changes > 0 && o.transaction > 0:
		return errors.New("-changes needs a readable log: remove -transaction")
	case o.producerTimes() && (o.retention > 0 || o.transaction > 0):
		return errors.New("-skewed and -backlog write old timestamps: remove -retention and -transaction")
	case o.attach != "" && (o.lagging+o.rolls > 0 || o.producerTimes()):
		return errors.New("-attach configures nothing: remove -lagging, -skewed, -backlog and -roll")
	case o.pendingCancels < 0 || o.lateness < 0 || o.retryLateness < 0:
		return fmt.Errorf("-pending-cancels is %d, -lateness %v and -retry-lateness %v: use 0 or more", o.pendingCancels, o.lateness, o.retryLateness)
	case o.pendingCancels > 0 && (o.transaction > 0 || o.pin):
		return errors.New("-pending-cancels needs a readable log and commits that reach its end: remove -transaction and -pin")
	case o.retryLateness > 0 && o.retries == 0:
		return errors.New("-retry-lateness needs a retry topic: set -retries")
	case o.init && (o.cluster || o.rolls > 0 || o.expires() || o.delivery != atLeastOnce):
		return errors.New("-init keeps the file's sources and delivery: remove -cluster, -roll, -lateness, -retry-lateness and -delivery")
	case o.attach != "" && (o.pendingCancels > 0 || o.expires() || o.varied || o.replay):
		return errors.New("-attach has no configuration file: remove -pending-cancels, -lateness, -retry-lateness, -varied and -replay")
	}
	return nil
}

func (o options) producerTimes() bool { return o.skewed > 0 || o.backlog > 0 }

func (o options) expires() bool { return o.lateness > 0 || o.retryLateness > 0 }

// commands returns how many `scheduler pending` commands are planned while faults are injected.
func (o options) commands() int { return o.changes + o.pendingCancels }

func main() {
	o, err := parse(os.Args[1:])
	if err != nil {
		os.Exit(2)
	}
	v, err := check(context.Background(), o)
	if err != nil {
		fmt.Fprintln(os.Stderr, "checker:", err)
		os.Exit(2)
	}
	if o.jsonOut {
		_ = json.NewEncoder(os.Stdout).Encode(v)
	}
	fmt.Println(v)
	if !v.Kept() {
		os.Exit(1)
	}
}
