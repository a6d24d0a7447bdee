package preflight

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTopicThatOutlastsIncidentStoreWarns(t *testing.T) {
	for name, c := range map[string]struct {
		configs map[string]string
		store   time.Duration
		want    Severity
		text    string
	}{
		"equal":        {map[string]string{keyRetention: millis(day)}, day, Pass, "at least as long"},
		"longer":       {map[string]string{keyRetention: millis(day + time.Hour)}, day, Warn, "dead_letters.retention to 2d"},
		"endless":      {map[string]string{keyRetention: "-1"}, day, Warn, "dead_letters.retention to 36500d"},
		"both endless": {map[string]string{keyRetention: "-1"}, 36500 * day, Pass, "at least as long"},
		"compacted":    {map[string]string{keyRetention: "1000", keyCleanup: "compact"}, day, Warn, "for ever"},
		"unreadable":   {nil, day, Unknown, "at most 1d"},
	} {
		f := StoreRetention(Topic{Name: "orders-dlq", Configs: c.configs}, c.store)
		require.Equal(t, c.want, f.Severity, name)
		require.Contains(t, f.Found+f.Do, c.text, name)
	}
}
