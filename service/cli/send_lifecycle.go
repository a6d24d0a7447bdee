package cli

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
)

var errWaitForCancel = errors.New(`--wait cannot wait for a cancel, which is never forwarded: use "scheduler pending cancel", which reports the outcome`)

// lifecycleFlags are the flags of "scheduler send" that name, cancel or expire a record. Invalid values are rejected even with
// --force. To write an invalid record on purpose, set the header with --header instead.
type lifecycleFlags struct {
	name, cancel, expiresAt, expiresIn string
	author                             command.Author
}

func (f *lifecycleFlags) add(c *cobra.Command) {
	fs := c.Flags()
	fs.StringVar(&f.name, "name", "", "name the record, and replace a pending one with that name; needs --key (header delay-name)")
	fs.StringVar(&f.cancel, "cancel", "", "cancel the pending record with this name; needs its --key (header delay-cancel)")
	f.author.Add(c)
	command.TimeVar(c, &f.expiresAt, "expires-at", "dead-letter the record if it is not sent by this time; formats as for --at (header delay-expires-at)")
	fs.StringVar(&f.expiresIn, "expires-in", "", "like --expires-at, but a duration from now, such as 10m")
}

func effectOf(o admin.SendOptions) delay.Effect {
	return delay.EffectOf(&delay.Record{Key: o.Record.Key, Headers: o.Record.Headers})
}

func (f *lifecycleFlags) addName(c *cobra.Command, o *admin.SendOptions) error {
	flag := "--name"
	header := delay.HeaderDelayName
	text := f.name
	copies := "each copy would replace the one before"
	named := c.Flags().Changed("name")
	cancels := c.Flags().Changed("cancel")
	switch {
	case named && cancels:
		return errors.New("--name and --cancel cannot be combined: --name alone replaces the pending record")
	case cancels:
		flag = "--cancel"
		header = delay.HeaderDelayCancel
		text = f.cancel
		copies = "only one record with a name is pending"
	case !named:
		return nil
	}
	name, err := command.RecordBytes(c, flag, text)
	switch {
	case err != nil:
		return err
	case len(name) == 0:
		return fmt.Errorf("%s is empty, must be a name of 1 to %d bytes", flag, delay.MaxName)
	case len(name) > delay.MaxName:
		return fmt.Errorf("%s has %d bytes, must be a name of 1 to %d bytes", flag, len(name), delay.MaxName)
	case o.Record.Key == nil:
		return fmt.Errorf("%s needs --key: give a record and its cancel the same key, so that they share a partition", flag)
	case o.Count > 1:
		return fmt.Errorf("%s cannot be combined with --count %d, because %s: remove --count", flag, o.Count, copies)
	case hasHeader(o.Record.Headers, delay.HeaderDelayName, delay.HeaderDelayCancel, delay.HeaderDelayControl):
		return fmt.Errorf("%s cannot be combined with a header delay-name, delay-cancel or delay-control: remove the header", flag)
	}
	o.Record.Headers = append(o.Record.Headers, delay.Header{Key: []byte(header), Value: name})
	return nil
}

// addAuthor adds the operator's name and reason to the record of --cancel.
func (f *lifecycleFlags) addAuthor(c *cobra.Command, o *admin.SendOptions, now time.Time) error {
	if !c.Flags().Changed("cancel") {
		if f.author.Given() {
			return errors.New("--by and --reason are recorded only with --cancel: remove them")
		}
		return nil
	}
	by, reason, err := f.author.Get()
	if err != nil {
		return err
	}
	entry := audit.Entry{Action: "cancel", By: by, Reason: reason, At: now}
	o.Record.Headers = append(o.Record.Headers, delay.Header{Key: []byte(delay.HeaderDelayChange), Value: entry.Encode()})
	return nil
}

// checkCancel rejects flags and arguments such as --delay together with --cancel, because a cancel record is never delivered.
func checkCancel(c *cobra.Command, args []string) error {
	const fix = "a cancel takes effect at once and is never forwarded; use --name to replace the record"
	for _, name := range []string{"target", "delay", "at", "expires-at", "expires-in", "file"} {
		if c.Flags().Changed(name) {
			return fmt.Errorf("--cancel cannot be combined with --%s: %s", name, fix)
		}
	}
	if len(args) > 0 {
		return errors.New("--cancel takes no value argument: " + fix)
	}
	return nil
}

// addExpiry adds the header for --expires-at or --expires-in. The argument due is the due time from --delay or --at.
func (f *lifecycleFlags) addExpiry(c *cobra.Command, cfg *config.Config, o *admin.SendOptions, due, now time.Time) (err error) {
	var expires time.Time
	var fix string
	at := c.Flags().Changed("expires-at")
	in := c.Flags().Changed("expires-in")
	switch {
	case at && in:
		return errors.New("--expires-at and --expires-in cannot be combined")
	case at:
		if expires, err = command.ParseTime(f.expiresAt, now); err != nil {
			return fmt.Errorf("--expires-at %w", err)
		}
		fix = "pass a later --expires-at"
	case in:
		ms, err := command.ParseDelay(f.expiresIn)
		if err != nil {
			return fmt.Errorf("--expires-in %w", err)
		}
		expires = time.UnixMilli(now.UnixMilli() + ms)
		fix = "pass a longer --expires-in, which counts from now"
	default:
		return nil
	}
	if hasHeader(o.Record.Headers, delay.HeaderDelayExpiresAt) {
		return errors.New("--expires-at and --expires-in cannot be combined with a header delay-expires-at: remove the header")
	}
	if earliest := lastSendTime(cfg, *o, due, now); !expires.After(earliest) {
		return fmt.Errorf("the record would expire at %s, but cannot be sent before %s: %s", terminal.Timestamp(expires), terminal.Timestamp(earliest), fix)
	}
	o.Record.Headers = append(o.Record.Headers, delay.Header{Key: []byte(delay.HeaderDelayExpiresAt), Value: strconv.AppendInt(nil, expires.UnixMilli(), 10)})
	return nil
}

// lastSendTime returns the earliest time at which the last record of "scheduler send --count" can be delivered. It takes into
// account that --rate delays the writing, and that the source's settings may override the requested due time.
func lastSendTime(cfg *config.Config, o admin.SendOptions, due, now time.Time) time.Time {
	written := now
	if o.Rate > 0 {
		written = now.Add(time.Duration(float64(o.Count-1) / o.Rate * float64(time.Second)))
	}
	if e, err := admin.Explain(cfg, unwritten(o, written)); err == nil && e.Due != nil {
		due = *e.Due
	}
	if due.Before(written) {
		return written
	}
	return due
}
