package letters

import (
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFilterParsesAbsoluteAndRelativeTimes(t *testing.T) {
	now := time.Date(2026, 3, 4, 15, 31, 0, 0, time.UTC)
	for text, want := range map[string]time.Duration{
		"15:00": -31 * time.Minute, "16:00 UTC": 29 * time.Minute, "1h": -time.Hour, "2026-03-04 15:30:00 UTC": -time.Minute,
		"2026-03-04": -15*time.Hour - 31*time.Minute, "2026-03-04T16:31:00.5+01:00": time.Second / 2,
	} {
		p := parametersOf(url.Values{"until": {text}})
		f := p.filter(now.In(time.FixedZone("", -8*3600)))
		require.NoError(t, p.End(), text)
		require.Equal(t, want, f.Until.Sub(now), text)
	}
}
