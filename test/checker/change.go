package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"delay-scheduler/internal/base/wait"
)

const (
	// With the flag -changes, one record in every farOneIn gets farDelay added to its delay. Such a record stays pending however
	// slow the run is, so the release and reschedule commands always have something to change.
	farOneIn = 50
	farDelay = time.Hour
	// changeWindow is the width of the range of due times that one release or reschedule command selects.
	changeWindow = 200 * time.Millisecond
)

// changeResult is one result in the output of `pending release`, `reschedule` and `cancel`.
type changeResult struct {
	Position string    `json:"position"`
	Outcome  string    `json:"outcome"`
	Detail   string    `json:"detail"`
	NewDue   time.Time `json:"new_due"`
}

// changeLog holds the results of all release and reschedule commands, in order. Only one command runs at a time.
type changeLog []changeResult

// changeRecords releases, reschedules and cancels records at random moments. Half of the releases and reschedules select records
// that fall due while the command runs, so that the change races with the delivery.
func (r *run) changeRecords(ctx context.Context) error {
	rnd := rand.New(rand.NewPCG(r.o.seed, 8))
	for i, at := range r.moments(rnd, r.o.commands()) {
		if !wait.Sleep(ctx, time.Until(at)) || time.Since(r.began) > r.o.span() {
			break
		}
		if i*r.o.pendingCancels%r.o.commands() < r.o.pendingCancels { // This spreads the cancels evenly among the commands.
			r.cancelNearlyDue(ctx, rnd)
			continue
		}
		from := time.Now().Add(upTo(rnd, r.o.delay/3))
		before := from.Add(changeWindow)
		if rnd.IntN(2) == 0 {
			from = time.Now().Add(farDelay)
			before = from.Add(upTo(rnd, r.o.delay/3))
		}
		args := []string{"release"}
		if rnd.IntN(3) > 0 {
			args = []string{"reschedule", "--at", timeFlag(time.Now().Add(r.o.delay/3 + upTo(rnd, r.o.delay/2)))}
		}
		_, _ = r.change(ctx, from, before, args...) // An injected fault may fail the command; each record must then arrive at its old or new due time.
	}
	return nil
}

// endFarRecords releases the records that are still delayed by farDelay, and cancels those delayed by reservedDelay.
func (r *run) endFarRecords(ctx context.Context) (err error) {
	if r.o.changes > 0 {
		err = r.repeatUntilNone(ctx, func() (bool, error) {
			return r.change(ctx, time.Now().Add(farDelay/2), time.Now().Add(2*farDelay), "release")
		})
	}
	if err == nil && r.o.pendingCancels > 0 {
		err = r.repeatUntilNone(ctx, func() (bool, error) { return r.cancelReserved(ctx) })
	}
	return err
}

// repeatUntilNone repeats a command until it finds no record, and nothing was appended to the source topics while it ran.
func (r *run) repeatUntilNone(ctx context.Context, command func() (none bool, err error)) (err error) {
	done := func() (none bool) {
		if err = r.stopCarrying(ctx); err != nil {
			return false
		}
		before, beforeErr := r.ends(ctx, r.sources())
		none, err = command()
		after, afterErr := r.ends(ctx, r.sources())
		err = errors.Join(err, beforeErr, afterErr)
		return none && err == nil && maps.Equal(before, after)
	}
	if !await(ctx, readWait, done) {
		return errors.Join(fmt.Errorf("end the last records: some are still pending after %v", readWait), err)
	}
	return nil
}

// stopCarrying makes the source topics' retention unlimited, so that the scheduler stops copying old pending records to the end
// of the log (carry). On a slow machine, a record could otherwise be copied and deleted before a command can change it.
func (r *run) stopCarrying(ctx context.Context) error {
	if r.o.retention == 0 {
		return nil
	}
	unlimited := []kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}}
	answers, err := kadm.NewClient(r.client).AlterTopicConfigs(ctx, unlimited, r.sources()...)
	for _, a := range answers {
		err = errors.Join(err, a.Err)
	}
	return err
}

// change runs `scheduler pending release` or `reschedule` on the records due in [from, before), and adds the results to
// r.changes. It reports whether no record matched.
func (r *run) change(ctx context.Context, from, before time.Time, args ...string) (none bool, err error) {
	results, err := r.pending(ctx, from, before, args...)
	r.changes = append(r.changes, results...)
	return err == nil && len(results) == 0, err
}

// pending runs a `scheduler pending` command on the records due in [from, before), and returns a result for each.
func (r *run) pending(ctx context.Context, from, before time.Time, args ...string) ([]changeResult, error) {
	cmd := exec.CommandContext(ctx, r.o.bin, append(append([]string{"pending"}, args...),
		"--due-from", timeFlag(from), "--due-before", timeFlag(before), "--yes", "-o", "json", "-c", r.procs[0].configFile())...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, exit := cmd.Output() // The exit code is 1 unless every record was changed.
	var answer struct{ Results []changeResult }
	if json.Unmarshal(out, &answer) != nil || len(answer.Results) == 0 {
		r.faults.note(nil, "pending %v failed: %v: %s", args, exit, stderr.String())
		return nil, fmt.Errorf("run scheduler pending %v: %w: %s", args, exit, stderr.String())
	}
	outcomes := map[string]int{}
	for _, result := range answer.Results {
		outcomes[result.Outcome]++
	}
	r.faults.note(nil, "pending %v: %v", args, outcomes)
	if first := answer.Results[0]; first.Position == "" && first.Outcome == "not_found" {
		return nil, nil
	}
	return answer.Results, nil
}

func timeFlag(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }
