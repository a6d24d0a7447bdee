package dlq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqservice"
)

// Opener opens a dlq command's source of dead letters. It is admin.OpenDLQ, or a fake in tests.
type Opener func(context.Context, *config.Config, admin.DLQOptions, *zap.Logger) (deadletter.Operations, error)

// backendFlags selects where dead letters are read: the incident store, the topics (--scan) or a DLQ service (--server).
type backendFlags struct {
	opener       Opener
	config       *command.Config
	flags        *pflag.FlagSet
	o            admin.DLQOptions
	notFoundHint func() string // returns the hint that is appended to deadletter.ErrUnknown
	changes      bool          // the command changes the state of dead letters, without replaying them
	mayScan      bool          // the command may scan without --scan
	stderr       func() io.Writer
	ingest       deadletter.IngestStatus // whether the store has caught up with the topics
	hasStore     bool                    // the configuration has a store or a server, even if --scan ignores it
	unreadable   int64                   // the dead letters that a filter by content could not search; "with" warns of them at the end
	miss         string                  // why a filter by content found nothing; it is printed with the warnings of a scan
	scanMissed   bool                    // a scan has warned of records that it could not search
	foundNothing bool                    // a listing was empty
}

func (d *backendFlags) add(c *cobra.Command, open Opener) {
	d.opener = open
	d.flags = c.Flags()
	d.stderr = c.ErrOrStderr
	d.notFoundHint = d.groupsHint
	d.config = command.ClusterFlags(c)
	c.Flags().StringVar(&d.o.Server, "server", "", "URL of a running DLQ service, such as http://10.0.0.7:8080 (default: dead_letters.server); uses http.token (SCHEDULER_HTTP_TOKEN)")
}

// addScan is addExplicitScan for a command that only reads. Such a command also scans if no store or server is configured.
func (d *backendFlags) addScan(c *cobra.Command) {
	d.mayScan = true
	d.addExplicitScan(c)
}

// addExplicitScan adds the flag --scan, which makes a command read the dead-letter topics instead of the incident store.
func (d *backendFlags) addExplicitScan(c *cobra.Command) {
	c.Flags().BoolVar(&d.o.Scan, "scan", false, "read the topics directly instead of the store")
}

func (d *backendFlags) open(ctx context.Context) (deadletter.Operations, error) {
	if d.o.Scan && d.o.Server != "" {
		return nil, command.Usagef("--scan and --server cannot be combined")
	}
	cfg, err := d.config.Load()
	if err != nil {
		return nil, err
	}
	d.hasStore = expectsStore(cfg) || cfg.DeadLetters.Server != "" || dlqservice.HasStore(cfg)
	if !d.o.Scan && !d.flags.Changed("server") {
		d.o.Server = cfg.DeadLetters.Server
	}
	if d.o.Server != "" {
		own, err := admin.OwnHealth(cfg)
		if err != nil {
			return nil, command.Usage(err)
		}
		d.o.Token = own.Token
	}
	backend, err := d.opener(ctx, cfg, d.o, zap.NewNop())
	if errors.Is(err, dlqservice.ErrStoreMissing) && d.scansByDefault(cfg) {
		return d.openScan(ctx, cfg)
	}
	if errors.Is(err, admin.ErrAddress) {
		return nil, command.Usagef("--server: %w", err)
	}
	if err == nil {
		d.ingest = backend.CheckIngest(ctx)
	}
	return backend, err
}

// scansByDefault reports whether a scan may stand in for a missing store. If the configuration expects a store, the command
// is probably in the wrong directory or on the wrong machine, and a scan would show closed dead letters as open.
func (d *backendFlags) scansByDefault(cfg *config.Config) bool {
	if !d.mayScan || d.flags.Changed("scan") {
		return false
	}
	return !expectsStore(cfg)
}

func expectsStore(cfg *config.Config) bool {
	return cfg.DeadLetters.Enabled || cfg.DeadLetters.DataDir != config.Default().DeadLetters.DataDir
}

// openScan continues as if --scan were given, so that the suggested commands have it too.
func (d *backendFlags) openScan(ctx context.Context, cfg *config.Config) (deadletter.Operations, error) {
	if err := d.flags.Set("scan", "true"); err != nil {
		return nil, err
	}
	fmt.Fprintln(d.stderr(), "note: no incident store or server is configured, so the topics are scanned (--scan): replayed and closed dead letters show as open")
	if d.flags.Changed("since") || d.flags.Changed("until") {
		fmt.Fprintln(d.stderr(), scanTimeNote)
	}
	return d.opener(ctx, cfg, d.o, zap.NewNop())
}

// warnIngest prints a warning if the store may lack dead letters. It uses standard error, so JSON and CSV
// output stay valid.
func (d *backendFlags) warnIngest(c *cobra.Command) {
	if text := d.ingest.Warning(); text != "" {
		command.Warn(c, text)
	}
}

// warnLeftOut is only for changes and misses, which are believed to be complete. The topics may well be another team's.
func (d *backendFlags) warnLeftOut(c *cobra.Command) {
	if text := d.ingest.LeftOutWarning(); text != "" {
		command.Warn(c, text)
	}
}

// showProgress makes the backend draw its progress in reading records. The result warns of the records that a scan
// may have missed since its last call.
func (d *backendFlags) showProgress(c *cobra.Command) (warn func()) {
	p := terminal.NewStatusLine(c.ErrOrStderr())
	var drawing sync.Mutex // guards p and the counts
	var unsearched, undecoded int64
	d.o.Progress = func(at deadletter.ScanStatus) { // a scan calls this concurrently
		drawing.Lock()
		defer drawing.Unlock()
		unsearched = max(unsearched, at.Unsearched) // Keep the highest count, because one dlq command may scan the topics several times.
		undecoded = max(undecoded, at.Undecoded)
		d.miss = cmp.Or(at.Miss, d.miss)
		p.Show("%3.0f%%  %d records read", at.Share*100, at.Records)
		if at.Share >= 1 {
			p.Clear()
		}
	}
	return func() {
		drawing.Lock()
		defer drawing.Unlock()
		note(c, d.miss)
		d.miss = ""
		warnUnsearched(c.ErrOrStderr(), unsearched)
		warnUndecoded(c.ErrOrStderr(), undecoded)
		d.scanMissed = d.scanMissed || unsearched+undecoded > 0
		unsearched = 0
		undecoded = 0
	}
}

func (d *backendFlags) with(c *cobra.Command, do func(context.Context, deadletter.Operations) error) error {
	warnMissed := d.showProgress(c)
	ctx, _, release := command.Signals(c.Context())
	defer release()
	backend, err := d.open(ctx)
	if err != nil {
		return d.withHint(ctx, err)
	}
	if d.changes {
		d.warnIngest(c) // warn before the confirmation prompt
		d.warnLeftOut(c)
	}
	err = d.withHint(ctx, do(ctx, backend))
	// Warn that the store may lack dead letters. Do so after the command's output, where the user will see it. If the command
	// failed and the store's state is unknown, err already explains the problem.
	if !d.changes && (err == nil || d.ingest.State != deadletter.IngestUnknown) {
		d.warnIngest(c)
	}
	if !d.changes && (d.foundNothing || errors.Is(err, deadletter.ErrUnknown)) {
		d.warnLeftOut(c)
	}
	warnMissed()
	warnUnreadable(c.ErrOrStderr(), d.unreadable)
	return errors.Join(err, backend.Close())
}

func (d *backendFlags) withHint(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil && errors.Is(err, context.Canceled):
		return errors.New("interrupted")
	case errors.Is(err, deadletter.ErrNoStore), errors.Is(err, deadletter.ErrRequest):
		return command.Usage(err)
	case errors.Is(err, deadletter.ErrAmbiguous):
		return fmt.Errorf("%w: use a longer ID prefix", err)
	case errors.Is(err, deadletter.ErrUnknown):
		return fmt.Errorf("%w (%s)", err, d.notFoundHint())
	case errors.Is(err, deadletter.ErrRunning) && d.changes:
		return fmt.Errorf("%w (%s shows who started it)", err, d.commandLine("replays"))
	case errors.Is(err, deadletter.ErrRunning):
		return fmt.Errorf("%w: wait for it or stop its process (%s shows who started it); a crashed replay can be resumed after 30 seconds", err, d.commandLine("replays"))
	case errors.Is(err, deadletter.ErrUnavailable):
		return err
	case d.o.Server != "" && d.o.Token == "":
		return fmt.Errorf("%w\nNo token was sent: set http.token_file in the configuration (-c) or SCHEDULER_HTTP_TOKEN", err)
	}
	return err
}

// These are the numbers of dead letters per page. With --scan every page rereads the topics, so those pages are large.
const (
	pageSize     = 10_000
	scanPageSize = 1_000_000
)

// eachPage passes each page of matching dead letters to a callback, newest first. It stops after limit dead letters,
// unless limit is 0.
func (d *backendFlags) eachPage(ctx context.Context, backend deadletter.Operations, f deadletter.Filter, limit int, do func(deadletter.Listing) error) error {
	page := pageSize
	if d.o.Scan {
		page = scanPageSize
	}
	left := limit
	after := ""
	for {
		size := page
		if limit > 0 {
			size = min(page, left)
		}
		l, err := backend.List(ctx, f, deadletter.Order{After: after, Most: size})
		if err != nil {
			return err
		}
		d.unreadable += l.Unreadable
		d.foundNothing = after == "" && len(l.Incidents) == 0
		if f.HasContent() {
			d.miss = cmp.Or(l.Miss, d.miss)
		}
		if err := do(l); err != nil {
			return err
		}
		left -= len(l.Incidents)
		after = l.Next
		if after == "" || limit > 0 && left <= 0 {
			return nil
		}
	}
}

func (d *backendFlags) list(ctx context.Context, backend deadletter.Operations, f deadletter.Filter, limit int) (deadletter.Listing, error) {
	l := deadletter.Listing{Incidents: []deadletter.Incident{}}
	err := d.eachPage(ctx, backend, f, limit, func(page deadletter.Listing) error {
		l.Incidents = append(l.Incidents, page.Incidents...)
		l.Next = page.Next
		l.Unreadable += page.Unreadable
		return nil
	})
	return l, err
}
