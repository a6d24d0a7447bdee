package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.uber.org/zap"

	"delay-scheduler/app"
	"delay-scheduler/config"
	"delay-scheduler/deadletter"
)

// deskOpener is app.OpenDesk, or what stands in for it in a test.
type deskOpener func(context.Context, *config.Config, app.DeskOptions, *zap.Logger) (deadletter.Desk, error)

func newDLQ(open deskOpener) *cobra.Command {
	c := group(&cobra.Command{
		Use:   "dlq",
		Short: "Inspect, replay and close dead letters",
		Long: `Inspect, replay and close dead letters. The commands cover every topic that matches
dead_letters.topics (*-dlq), whichever program writes it. Dead letters with the same cause form an
error group (GROUP). A RECORD is written TOPIC/PARTITION/OFFSET.

By default the commands query the store that the DLQ service fills ("scheduler dlq run", or
dead_letters.enabled). --server queries a running service over HTTP. --scan reads the topics
directly; it is slower and does not know which records were replayed or closed.

In an incident:

  scheduler dlq groups                  list the error groups
  scheduler dlq list GROUP              list the records of one group
  scheduler dlq show RECORD             show a record's error, headers and value
  scheduler dlq ack GROUP --note "..."  acknowledge the group to stop its alerts
  scheduler dlq replay GROUP            replay it after you fix the cause`,
		Example: `  scheduler dlq groups -c scheduler.yaml
  scheduler dlq replay 3f2a91c0 -c scheduler.yaml --dry-run
  scheduler dlq groups --scan --brokers kafka-1:9092`,
	})
	c.AddCommand(newDLQGroups(open), newDLQList(open), newDLQShow(open), newDLQStats(open), newDLQReplay(open), newDLQReplays(open))
	for i := range decisions {
		c.AddCommand(newDLQDecision(open, &decisions[i]))
	}
	c.AddCommand(newDLQSilence(open), newDLQExport(open), newDLQRun())
	return c
}

// deskFlags say where a command looks dead letters up.
type deskFlags struct {
	opener   deskOpener
	settings *settings
	flags    *pflag.FlagSet
	o        app.DeskOptions
	unknown  func() string // what to do about a thing that the desk does not know
}

func (d *deskFlags) add(c *cobra.Command, open deskOpener) {
	d.opener, d.flags = open, c.Flags()
	d.unknown = d.whatThereIs
	d.settings = clusterFlags(c)
	c.Flags().StringVar(&d.o.Server, "server", "", "URL of a running DLQ service, such as http://10.0.0.7:8080; uses http.token (SCHEDULER_HTTP_TOKEN)")
}

// whatThereIs helps whoever has named something that is not there.
func (d *deskFlags) whatThereIs() string {
	return d.call("groups", "--all") + " lists all error groups"
}

// addScan is for commands that need no store.
func (d *deskFlags) addScan(c *cobra.Command) {
	c.Flags().BoolVar(&d.o.Scan, "scan", false, "read the topics directly instead of the store")
}

// open gives the desk that the flags mean.
func (d *deskFlags) open(ctx context.Context) (deadletter.Desk, error) {
	if d.o.Scan && d.o.Server != "" {
		return nil, usageError{errors.New("--scan and --server cannot be combined")}
	}
	loaded, err := d.settings.load()
	if err != nil {
		return nil, err
	}
	if d.o.Server != "" {
		own, err := app.OwnHealth(loaded)
		if err != nil {
			return nil, usageError{err}
		}
		d.o.Token = own.Token
	}
	desk, err := d.opener(ctx, loaded, d.o, zap.NewNop())
	if errors.Is(err, app.ErrAddress) {
		return nil, usageError{fmt.Errorf("--server: %w", err)}
	}
	return desk, err
}

// with opens the desk, does something with it, and closes it.
func (d *deskFlags) with(c *cobra.Command, do func(context.Context, deadletter.Desk) error) error {
	p := newProgress(c.ErrOrStderr())
	var drawing sync.Mutex
	d.o.Progress = func(at deadletter.Progress) { // of reading topics, maybe several at a time
		drawing.Lock()
		defer drawing.Unlock()
		p.show(time.Now(), "%3.0f%%  %d records read", at.Share*100, at.Records)
		if at.Share >= 1 {
			p.clear()
		}
	}
	ctx, _, release := signals(c.Context())
	defer release()
	desk, err := d.open(ctx)
	if err != nil {
		return d.advise(ctx, err)
	}
	err = d.advise(ctx, do(ctx, desk))
	return errors.Join(err, desk.Close())
}

// advise adds to an error what can be done about it.
func (d *deskFlags) advise(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil && errors.Is(err, context.Canceled):
		return errors.New("interrupted")
	case errors.Is(err, deadletter.ErrNoStore), errors.Is(err, deadletter.ErrRequest):
		return usageError{err}
	case errors.Is(err, deadletter.ErrAmbiguous):
		return fmt.Errorf("%w: use a longer ID prefix", err)
	case errors.Is(err, deadletter.ErrUnknown):
		return fmt.Errorf("%w (%s)", err, d.unknown())
	case errors.Is(err, deadletter.ErrRunning):
		return fmt.Errorf("%w: wait for it or stop its process (%s shows who started it); a crashed replay can be resumed after 30 seconds", err, d.call("replays"))
	case errors.Is(err, deadletter.ErrUnavailable):
		return err
	case d.o.Server != "" && d.o.Token == "":
		return fmt.Errorf("%w\nNo token was sent: set http.token_file in the configuration (-c) or SCHEDULER_HTTP_TOKEN", err)
	}
	return err
}

// whereFlags say where dead letters are looked up.
var whereFlags = []string{"config", "brokers", "server", "scan"}

// call is a command of dlq that can be pasted: this program as it was called, and the
// flags that say where to look.
func (d *deskFlags) call(words ...string) string {
	words = append([]string{os.Args[0], "dlq"}, words...)
	for _, name := range whereFlags {
		if f := d.flags.Lookup(name); f != nil && f.Changed {
			words = append(words, flagWords(f)...)
		}
	}
	for i := range words {
		words[i] = quoted(words[i])
	}
	return strings.Join(words, " ")
}

// callReplay is how something is replayed. What was replayed before, or may have been as
// nobody has written it down, needs a word more.
func (d *deskFlags) callReplay(what string, before bool) string {
	if d.o.Scan || before {
		return d.call("replay", what, "--again")
	}
	return d.call("replay", what)
}

// flagWords write a flag as it was given.
func flagWords(f *pflag.Flag) (words []string) {
	name, values := "--"+f.Name, []string{f.Value.String()}
	if f.Name == "config" {
		name = "-c"
	}
	if f.Value.Type() == "bool" {
		return []string{name}
	}
	if list, ok := f.Value.(pflag.SliceValue); ok {
		values = list.GetSlice()
	}
	for _, v := range values {
		words = append(words, name, v)
	}
	return words
}

// quoted is a word as a shell wants it.
func quoted(word string) string {
	odd := func(c rune) bool {
		return !strings.ContainsRune("-_./:=,@%+", c) && (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z')
	}
	if word != "" && strings.IndexFunc(word, odd) < 0 {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
