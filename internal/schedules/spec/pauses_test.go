package spec

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestOnlyProducersEndOfOperatorsPauseIsReported(t *testing.T) {
	timings := map[string]*Timing{"pause": {paused: true}, "run": {}, "delete": nil}
	// An operator's records are in capitals.
	for history, want := range map[string]int{
		"run PAUSE run": 1, "PAUSE run run": 1, "PAUSE pause run": 1,
		"pause run": 0, "PAUSE RUN run": 0, "PAUSE run PAUSE": 0, "PAUSE run RUN": 0, "PAUSE run delete": 0, "PAUSE DELETE run": 0,
	} {
		var p Pauses
		for step := range strings.FieldsSeq(history) {
			rec := &delay.Record{Key: []byte("a")}
			if step != strings.ToLower(step) {
				rec.Headers = []delay.Header{{Key: []byte(delay.HeaderDelayChange), Value: []byte("{}")}}
			}
			p.Apply(rec, timings[strings.ToLower(step)])
		}
		require.Len(t, p.Ended(PauseEndShown.Milliseconds()-1), want, history)
		require.Empty(t, p.Ended(PauseEndShown.Milliseconds()), history)
	}
}
