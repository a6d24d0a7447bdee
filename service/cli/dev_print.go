package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/app"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
)

// printDevJSON prints one line, so that a program can find it in a container's log.
func printDevJSON(out io.Writer, d *app.Dev) {
	line, _ := json.Marshal(map[string]string{"brokers": d.Brokers(), "http": d.URL(), "config": d.ConfigFile()}) // Strings cannot fail.
	fmt.Fprintf(out, "%s\n", line)
}

// printDevFileNotes says how dev differs from the file of -c. It writes to stderr, because -o json allows one line on stdout.
func printDevFileNotes(c *cobra.Command, o app.DevOptions, cfg *config.Config) {
	note := fmt.Sprintf("left out of %s: %s", o.File.Path(), cmp.Or(strings.Join(o.File.LeftOut(), ", "), "nothing"))
	if o.TestClock {
		note += "; the test clock turns retry jitter off and sets forward.precision to 1ms"
	}
	fmt.Fprintln(c.ErrOrStderr(), "note:", terminal.Escape(note))
	command.Warn(c, cfg.Warnings()...)
	for _, name := range o.Topics {
		if strings.HasSuffix(name, config.ScheduleSuffix) && !cfg.IsScheduleTopic(name) {
			command.Warn(c, fmt.Sprintf("the schedules in %s will not run: add the topic to schedules.topics in %s", name, o.File.Path()))
		}
	}
}

func printDev(out io.Writer, d *app.Dev, o app.DevOptions, cfg *config.Config) {
	w := &strings.Builder{} // Buffer the text, so that no log line lands in the middle of it.
	topics := append([]string{app.DevDelayTopic, app.DevRetryTopic, app.DevDeadLetters, app.DevTarget}, o.Topics...)
	for _, name := range append([]string{app.DevScheduleTopic}, cfg.Schedules.Topics...) {
		if delay.ValidTopic(name) && cfg.IsScheduleTopic(name) && !slices.Contains(topics, name) {
			topics = append(topics, name)
		}
	}
	if o.Sample {
		topics = append([]string{"those of the sample shop"}, o.Topics...)
	}
	if o.File != nil {
		topics = o.FileTopics(cfg)
	}
	field := func(name, value string) { fmt.Fprintf(w, "  %-7s %s\n", name, value) }
	fmt.Fprintln(w, "ready")
	console, login := d.Console()
	switch {
	case login != "":
		field("console", console)
		field("login", login)
	case console != "":
		field("console", console+" (log in with your token)")
	}
	field("broker", d.Brokers())
	field("status", "http://"+d.HTTP()+"/v1/status")
	field("data", o.Data)
	field("topics", strings.Join(topics, ", ")+"; others are created on first use")
	if o.TestClock {
		field("clock", wall.Now().UTC().Format(time.RFC3339)+"; delay, retry and schedule topics stamp records with it")
	}

	// Use the invoked path, so that the examples work if the binary is not in PATH.
	self := notation.ShellQuote(os.Args[0])
	file := notation.ShellQuote(d.ConfigFile())
	switch {
	case o.File != nil: // The examples need the built-in sources.
	case !o.Sample:
		printDevExamples(w, d, o, self)
	case console != "":
		fmt.Fprint(w, sampleSteps)
	}
	fmt.Fprintf(w, "\nPass the configuration of dev to commands that find or change records:\n\n  %s pending stats -c %s\n", self, file)
	if cfg.UsesSchedules() {
		fmt.Fprintf(w, "  %s schedules list -c %s\n", self, file)
	}
	if cfg.DeadLetters.Enabled {
		fmt.Fprintf(w, "  %s dlq groups -c %s\n", self, file)
	}
	if o.TestClock {
		fmt.Fprintf(w, "  %s dev advance 30m -c %s\n", self, file)
	}
	fmt.Fprint(out, w.String()+"\nCtrl-C stops it.\n")
}

const sampleSteps = `
A sample shop is writing orders, payments, emails and subscriptions. Log in and try these:

  Pending       Find an order by its key, and cancel it.
  Schedules     See when sales-report runs next in Berlin, and trigger it now.
  Targets       Pause payments, watch its backlog grow, and resume it. newsletter has a rate limit,
                and its noisy tenant megamart has its own. Pause megamart alone.
  Dead letters  Replay an error group. DESERIALIZE_FAILED fails again until you edit a record, and make
                its total_cents a whole number. The others succeed.
`

func printDevExamples(w io.Writer, d *app.Dev, o app.DevOptions, self string) {
	brokers := d.Brokers()
	flag := ""
	if brokers != "127.0.0.1:9092" {
		flag = " --brokers " + brokers
	}
	url := ""
	if d.HTTP() != "127.0.0.1:8080" {
		url = " --url http://" + d.HTTP()
	}
	file := ""
	if o.Advertise != "" { // The advertised address may not work on this machine.
		flag = ""
	}
	// Without -c, the example commands would use the system-wide configuration and its cluster, or the machine's clock.
	if command.HasDefaultFile() || o.TestClock || o.Advertise != "" {
		file = " -c " + notation.ShellQuote(d.ConfigFile())
		flag = file + flag
		url = file + url
	}
	fmt.Fprintf(w, `
Try these in another terminal. Send a record with a 5-second delay:

  %[1]s send%[2]s --topic orders-delay --target orders --delay 5s --wait hello

Or consume and produce with kcat:

  kcat -C -q -u -b %[3]s -t orders -o end -f '%%T %%t %%h %%s\n' &
  echo hello | kcat -P -b %[3]s -X partitioner=murmur2_random -t orders-delay -k order-1 -H target-topic=orders -H delay-ms=5000

Send a failed record. The retry policy returns it to orders after 1 to 2 s:

  %[1]s send%[2]s --topic orders-retry --target orders --header retry-count=1 'try again'

Inspect a record and the scheduler:

  %[1]s explain%[6]s --topic orders-delay --header target-topic=orders --header delay-ms=5000
  %[1]s offsets show%[2]s
  %[1]s health%[4]s
  curl -s http://%[5]s/v1/status
`, self, flag, brokers, url, d.HTTP(), file)
}
