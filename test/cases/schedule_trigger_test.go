package cases

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
)

func (w *scheduleEnv) writeMonthly(name, amount string, start time.Time) {
	r := w.record("schedule", "charges", text("schedule-every", "1mo"), text("schedule-zone", "UTC"), text("schedule-start", strconv.FormatInt(start.UnixMilli(), 10)))
	r.Key = []byte(name)
	r.Value = []byte(amount)
	w.produce(r)
}

// chargesOf waits until what is triggered by now is delivered, and returns a schedule's runs.
func (w *scheduleEnv) chargesOf(name string) (runs []string) {
	w.runsOf("tick")
	last := w.produce(&kgo.Record{Topic: w.topic("charges"), Key: []byte("end")})[0]
	for _, r := range w.readTo("charges", func(r *kgo.Record) bool { return r.Offset == last.Offset }) {
		if string(r.Key) == name {
			require.Empty(w.t, header(r, "delay-name"))
			runs = append(runs, fmt.Sprintf("%s for %d", r.Value, scheduledAt(r)))
		}
	}
	return runs
}

func TestRunOfAGapIsTriggeredOnceWithItsOwnTimeAndValue(t *testing.T) {
	for _, delivery := range []string{atLeastOnce, exactlyOnce} {
		t.Run(delivery, func(t *testing.T) {
			w := newScheduleEnv(t)
			w.settings += "\ndelivery: " + delivery
			require.NoError(t, os.WriteFile(w.file, []byte(w.config("127.0.0.1:0", []string{w.settings})), 0o600))
			w.create("charges")
			w.createWith("schedule", 1, spec.TopicSettings())
			w.register("tick", text("schedule-every", "1s"))
			p := w.start(w.settings)
			paid := time.Now().UTC()
			w.writeMonthly("paid", "5", paid)
			w.arrived("charges", 1, waitTimeout)
			p.kill() // After a clean stop, the runner would continue from its last commit.

			missed := time.Now().Add(3 * time.Second).UTC()
			w.writeMonthly("missed", "10", missed)
			trigger := "schedules trigger missed --yes --by ann --for " + missed.Format(time.DateOnly)
			<-time.After(time.Until(missed)) // the downtime
			require.Contains(t, w.says(trigger), "no scheduler has committed the run")
			w.loseScheduleCommit()
			w.writeMonthly("missed", "20", missed)
			p = w.start(w.settings)
			p.awaitDegraded("schedule_gap", true)
			require.Contains(t, w.says("schedules list"), "scheduler schedules trigger NAME --for TIME")
			w.runsOf("tick")

			require.Contains(t, w.says("schedules trigger missed --yes --for "+missed.AddDate(0, 0, -1).Format(time.DateOnly)), "has no run at")
			require.Contains(t, w.says("schedules trigger paid --yes --for "+paid.Format("2006-01-02T15:04")), "the source already has this run")
			var operators sync.WaitGroup
			said := make([]string, 2)
			for i := range said {
				operators.Go(func() { said[i] = w.says(trigger) })
			}
			operators.Wait()
			require.Contains(t, strings.Join(said, " "), "the run was written")
			require.Contains(t, w.says(trigger), "add --force")
			want := fmt.Sprint("10 for ", missed.UnixMilli())
			require.Equal(t, []string{want}, w.chargesOf("missed"))

			require.Contains(t, w.says(trigger+" --force"), "the run was written")
			require.Equal(t, []string{want, want}, w.chargesOf("missed"))
			require.Contains(t, w.says("schedules show missed"), "triggers for "+missed.Format("Mon 2006-01-02 15:04:05 MST")+", by ann")
			require.Contains(t, w.says("schedules delete missed --yes --by bob"), "written;")
			require.Contains(t, w.says("history missed"), "was deleted by bob")
		})
	}
}

// loseScheduleCommit deletes the runner's group, as soon as that has no member.
func (w *scheduleEnv) loseScheduleCommit() {
	admin := testkafka.Admin(w.t, w.broker)
	require.Eventually(w.t, func() bool {
		deleted, err := admin.DeleteGroup(w.t.Context(), w.name+"-schedules")
		return err == nil && deleted.Err == nil
	}, waitTimeout, 200*time.Millisecond)
}
