package cli

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/schedules/manage"
)

const forceTooSoon = "write a change even if the next run then follows the last in less than half the interval"

func newSchedulesSet() *cobra.Command {
	var (
		f       manage.Form
		headers headerFlags
		paused  bool
	)
	edit := &manage.Edit{Named: map[string]bool{}}
	r := manage.Request{Action: manage.Set, Forms: []*manage.Form{&f}, Edit: edit}
	c := &cobra.Command{
		Use:   "set NAME [VALUE]",
		Short: "Create or change a schedule",
		Long: `Create a schedule, or change the parts of it that you name. Each run has NAME as its key and VALUE as its value.
An empty flag, such as --end '', clears its field. --cron and --every replace each other.
--header replaces the header of that name, and --header '' removes all that you do not give.`,
		Example: `  scheduler schedules set report --target reports --cron @daily --zone Europe/Berlin -c scheduler.yaml
  scheduler schedules set heartbeat ping --target health --every 30s --missed none -c scheduler.yaml
  scheduler schedules set sub-4711 --target billing --every 1mo --start '2027-01-30 09:00' --zone Europe/Berlin -c scheduler.yaml`,
		Args: command.Args(cobra.RangeArgs(1, 2)),
	}
	fs := c.Flags()
	fs.StringVar(&f.Target, "target", "", "topic that gets the runs")
	fs.StringVar(&f.Cron, "cron", "", `five fields in quotes, such as "30 2 * * MON-FRI"; six with seconds; or @daily and the like`)
	fs.StringVar(&f.Every, "every", "", "interval instead of --cron: 1s or more; with --start and --zone, 30d, 2w, 1mo or 1y keep the local time")
	fs.StringVar(&f.Zone, "zone", "", "IANA time zone of --cron, --start and --end (default, except for months: UTC)")
	fs.StringVar(&f.Start, "start", "", `earliest run, such as "2026-12-24 10:00"; an interval counts from it`)
	fs.StringVar(&f.End, "end", "", "latest run; a date alone means 00:00")
	fs.StringVar(&f.Missed, "missed", "", "runs to send after downtime: latest, all or none (default: all if --every is a day or more and has a --start, else latest)")
	fs.StringVar(&f.Jitter, "jitter", "", "delay each run by up to this much")
	fs.BoolVar(&paused, "paused", false, "store the schedule paused")
	fs.StringArrayVar(&edit.RemoveHeaders, "remove-header", nil, "name of a header to remove (repeatable)")
	fs.BoolVar(&r.Force, "force", false, forceTooSoon)
	headers.add(c)
	return newScheduleChange(c, func(args []string) (_ manage.Request, err error) {
		fs.Visit(func(flag *pflag.Flag) { edit.Named[flag.Name] = true })
		f.Name = args[0]
		if len(args) > 1 {
			f.Value = args[1]
			edit.Named["value"] = true
		}
		if fs.Changed("paused") {
			f.Paused = &paused
		}
		edit.Named["headers"] = slices.Contains(headers.given, headerFlag{})
		headers.given = slices.DeleteFunc(headers.given, func(h headerFlag) bool { return h == headerFlag{} })
		f.RawHeaders, err = headers.parse(c)
		return r, err
	})
}

func newSchedulesApply() *cobra.Command {
	r := manage.Request{Action: manage.Set}
	path := ""
	c := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Create, replace and delete the schedules of a file",
		Long: `Create and replace the schedules of a YAML or JSON file, and mark them with its name. Nothing is written if one of
them is invalid, and nothing if they all match. A paused schedule stays paused unless the file has paused: false.

  topic: orders-schedule
  schedules:
    - {name: report, target: reports, cron: "30 2 * * MON-FRI", zone: Europe/Berlin, value: daily}`,
		Example: "  scheduler schedules apply -f schedules.yaml --prune -c scheduler.yaml",
		Args:    command.Args(cobra.NoArgs),
	}
	fs := c.Flags()
	fs.StringVarP(&path, "file", "f", "", "file of schedules; - is standard input")
	fs.StringVar(&r.File, "name", "", "name that marks the file's schedules, unique in the topic (default: the file's base name)")
	fs.BoolVar(&r.Prune, "prune", false, "delete the schedules that this file wrote and no longer has")
	fs.BoolVar(&r.AllowEmpty, "allow-empty", false, "accept a file without schedules")
	fs.BoolVar(&r.Force, "force", false, forceTooSoon)
	command.NotEmpty(c, "name")
	return newScheduleChange(c, func([]string) (manage.Request, error) {
		file, err := readSchedules(c.InOrStdin(), path)
		if err != nil {
			return r, err
		}
		r.Topic = file.Topic
		r.Forms = file.Schedules
		if r.File == "" {
			r.File, r.Place, err = locateFile(path)
		}
		return r, err
	})
}

// locateFile returns manage.Request's File and Place.
func locateFile(path string) (name, place string, _ error) {
	if path == "-" || path == "/dev/stdin" || strings.Contains(path, "/fd/") {
		return manage.Unnamed, "", nil
	}
	absolute, err := filepath.Abs(path)
	host, hostErr := os.Hostname()
	return filepath.Base(path), host + ":" + absolute, errors.Join(err, hostErr)
}

func readSchedules(in io.Reader, path string) (*manage.File, error) {
	if path == "" {
		return nil, errors.New("name the file of schedules with -f")
	}
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close() //nolint:errcheck // it is only read
		in = f
	}
	file, err := manage.ReadFile(in)
	if err != nil {
		return nil, command.Usagef("read %s: %w", path, err)
	}
	return file, nil
}
