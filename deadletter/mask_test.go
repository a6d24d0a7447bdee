package deadletter

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMaskedHeaderIsHiddenWhereverItIsRepeated(t *testing.T) {
	const stack = "Wrapper: Listener failed\n\tat a.B.c(B.java:1)\nCaused by: java.io.IOException: secret\n\tat a.B.d(B.java:2)"
	long := strings.Repeat("secret", 50)
	for name, c := range map[string]struct {
		mask    string
		headers []string
		cause   string
	}{
		"message":             {"last-error-msg", []string{"last-error-msg", "a\nsecret", "dlq-detail", "E: a secret", "error-stack", stack}, "***"},
		"class":               {"last-error-class", []string{"last-error-class", "secret", "last-error-msg", "no", "dlq-detail", "secret: no"}, "no"},
		"detail":              {"dlq-detail", []string{"dlq-reason", "LOOP", "dlq-detail", "secret; read at a-delay/0/7"}, "***"},
		"root cause":          {"error-stack", []string{"last-error-msg", "Listener failed", "error-stack", stack}, "Listener failed"},
		"copied message":      {"*message*", []string{"error.message", "secret", "last-error-msg", "secret"}, "***"},
		"an absent framework": {"*message*", []string{"last-error-msg", "no"}, "no"},
		"a refused retry":     {"last-error-msg", []string{"last-error-msg", "secret", "dlq-reason", "LOOP", "dlq-detail", "too many hops"}, "too many hops"},
		"a consumer's expiry": {"last-error-msg", []string{"last-error-msg", long, "dlq-reason", "EXPIRED", "dlq-detail", long[:99]}, "***"},
		"a quoted header":     {"token", []string{"token", "secret", "last-error-msg", "secret is invalid"}, "*** is invalid"},
		"a truncated quote":   {"token", []string{"token", long, "last-error-msg", "bad " + long[:99] + "..."}, "bad ***..."},
		"a short value":       {"pin", []string{"pin", "12", "last-error-msg", `"12" in line 123`}, `"***" in line 123`},
		"name":                {"delay-name", []string{"dlq-name", "secret"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			rec := failureOf("k", 1, c.headers...)
			m := NewMask([]string{c.mask})
			log := Log{Topic: rec.Topic}
			unmasked := NewIncident(log, &rec)
			ingested := unmasked
			m.applyToRead(&ingested, &rec)
			require.Equal(t, c.cause, ingested.Cause())
			require.NotContains(t, fmt.Sprint(ingested, NewDetailView(unmasked, &rec, []string{c.mask})), "secret")
			require.NotContains(t, fmt.Sprint(m.Letter(&rec)), "secret")

			scan := newMatcher(&Filter{Groups: []GroupID{ingested.Group}}, log, m)
			require.True(t, scan.prefilter(&rec))
			require.Equal(t, ingested, *scan.read())
			require.False(t, newMatcher(&Filter{Text: "secret"}, log, m).prefilter(&rec))
			require.Equal(t, unmasked, NewIncident(log, &rec), "the record is unchanged")
		})
	}
}
