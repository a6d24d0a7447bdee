package clients

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/calendar"
	"delay-scheduler/internal/cron/spec"
)

type schedule struct {
	Call struct {
		Topic, Name, Cron, Zone string
		Missed                  spec.Missed
		Every                   int64 `json:"every_ms"`
		Jitter                  int64 `json:"jitter_ms"`
		Start                   int64 `json:"start_ms"`
		End                     int64 `json:"end_ms"`
		Days, Months            int
		Paused, Delete          bool
		Headers                 headers
	}
	Want record
}

func (v schedule) definition() spec.Definition {
	c := v.Call
	return spec.Definition{
		Name: c.Name, Target: c.Topic, Cron: c.Cron, Zone: c.Zone, Start: c.Start, End: c.End, Missed: c.Missed, Paused: c.Paused,
		Days: c.Days, Months: c.Months, Every: time.Duration(c.Every) * time.Millisecond, Jitter: time.Duration(c.Jitter) * time.Millisecond,
	}
}

func TestScheduleTestVectorsMatchSchedulersParser(t *testing.T) {
	each(t, "schedule", func(t *testing.T, v schedule) {
		require.Equal(t, v.Call.Delete, v.Want.Value == nil)
		require.Equal(t, v.Call.Name, string(v.Want.Key))
		if v.Call.Delete {
			return
		}
		got, _, err := new(spec.Parser).Parse(v.Want.read())
		require.NoError(t, err)
		got.Value, got.Headers = nil, nil
		require.Equal(t, v.definition(), got)
	})
	each(t, "bad_schedule", func(t *testing.T, v schedule) {
		if c := v.Call; c.Months != 0 && c.Every != 0 || c.Days != 0 && (c.Months != 0 || c.Every != 0) {
			return // Both are written as schedule-every, so only a library can see this mistake.
		}
		d := v.definition()
		d.Headers = v.Call.Headers.list()
		out := d.Record("")
		_, _, err := new(spec.Parser).Parse(&delay.Record{Key: out.Key, Value: out.Value, Headers: out.Headers})
		require.Error(t, err)
	})
}

func TestLibrariesWarnOfTheCronExpressionsThatTheSchedulerDoubtsOrRefuses(t *testing.T) {
	each(t, "cron_warning", func(t *testing.T, v struct{ Cron, Says string }) {
		if _, err := calendar.Parse(v.Cron, ""); err != nil {
			require.NotEmpty(t, v.Says)
			return
		}
		doubt := calendar.Review(v.Cron)
		require.Equal(t, v.Says != "", doubt != nil)
		if doubt != nil {
			require.Contains(t, doubt.Text, v.Says)
		}
	})
}

func TestLibrariesAndGoGiveHandlersSameScheduleTime(t *testing.T) {
	type vector struct {
		Record record
		Want   *int64
	}
	each(t, "schedule_time", func(t *testing.T, v vector) {
		at, isRun := delay.ScheduleTime(v.Record.read())
		require.Equal(t, v.Want != nil, isRun)
		if isRun {
			require.Equal(t, *v.Want, at.UnixMilli())
		}
	})
}

func TestDeliveryIDOfARunIsItsKeyAndScheduleTime(t *testing.T) {
	type vector struct {
		Record record
		ID     string
	}
	each(t, "delivery_id", func(t *testing.T, v vector) {
		require.Equal(t, v.ID, delay.DeliveryID(v.Record.read()))
	})
}
