package verdict

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/figures"
)

func TestMalformedRecordsWarnOnlyIfNoMemberReadsValidOnes(t *testing.T) {
	malformed := func(n int64, age time.Duration) figures.Intake {
		return figures.Intake{Topic: "t", WellFormedAge: figures.IntakeFor, Malformed: n, MalformedAge: age}
	}
	valid := func(topic string, age time.Duration) figures.Intake {
		return figures.Intake{Topic: topic, WellFormedAge: age}
	}
	for name, tt := range map[string]struct {
		a, b figures.Intake
		want Severity
	}{
		"ten on two members":   {malformed(5, 0), malformed(5, time.Minute), Warn},
		"nine":                 {malformed(5, 0), malformed(4, 0), OK},
		"amid valid records":   {malformed(50, 0), valid("t", 3*time.Second), OK},
		"after valid records":  {malformed(50, 0), valid("t", time.Minute), Warn},
		"before valid records": {malformed(50, 2*time.Minute), valid("t", time.Minute), OK},
		"another source works": {malformed(50, 0), valid("other", 0), Warn},
	} {
		v := healthy()
		v.Members[0].Report.Intake = []figures.Intake{tt.a}
		v.Members[1].Report.Intake = []figures.Intake{tt.b}
		require.Equal(t, tt.want, Judge(v, Observer{}).Severity, name)
	}
}
