package pendingstore

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

func TestOnlyDistantDisorderCountsAsScattered(t *testing.T) {
	const records = 10_000
	r := rand.New(rand.NewPCG(testseed.Get(t), 1))
	for name, c := range map[string]struct {
		due       func(i int64) int64
		scattered bool
	}{
		"ascending":  {due: func(i int64) int64 { return i }},
		"jittered":   {due: func(i int64) int64 { return i + r.Int64N(100) }},
		"random":     {due: func(int64) int64 { return r.Int64N(records) }, scattered: true},
		"two delays": {due: func(i int64) int64 { return i + i%2*records }, scattered: true},
	} {
		var s scatter
		for i := range int64(records) {
			s.add(c.due(i))
		}
		require.Equal(t, c.scattered, s.scattered(), name)
	}
}

func TestSeveralLanesUseLogOrderOnlyForScatteredDueTimes(t *testing.T) {
	const records = 1000
	for step, scattered := range map[int64]bool{1: false, 337: true} {
		m := newModel(t, 128<<10)
		m.SetTime(records+1, time.Second)
		m.allowLogOrder(m.now)
		for i := range int64(records) {
			m.add([]string{"a", "b"}[i%2], 1+i*step%records, 1000)
		}
		m.ChooseOrder(true)
		require.Equal(t, scattered, m.overdue.anyInLogOrder())
		m.finish()
	}
}
