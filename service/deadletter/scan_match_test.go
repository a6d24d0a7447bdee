package deadletter

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testseed"
	"delay-scheduler/service/recordview/mask"
)

// A scan decodes only the fields that it needs. It must select the same records as Filter.Match, which sees all fields.
func TestScanFiltersPartlyDecodedRecordsLikeFullyDecodedOnes(t *testing.T) {
	seed := testseed.Get(t)
	x := rand.New(rand.NewPCG(seed, 0))
	now := time.UnixMilli(1_800_000_000_000)
	some := func(list []string) []string {
		if x.IntN(2) == 0 {
			return nil
		}
		return []string{list[x.IntN(len(list))]}
	}
	log, meant := Log{Topic: "orders-dlq"}, 0
	for range 300 {
		f := Filter{Classes: some([]string{"timeout", "com.*", "Rejected"}), Reasons: some([]string{string(delay.ReasonNonRetryable), "X"})}
		if x.IntN(3) == 0 {
			f.Since, f.Until = now.Add(-time.Duration(x.IntN(20))*time.Minute), now
		}
		if x.IntN(3) == 0 {
			f.Text = []string{"ORDER 1", "refused", "no such"}[x.IntN(3)]
		}
		if x.IntN(4) == 0 {
			key := fmt.Sprint("k", x.IntN(3))
			f.Key = &key
		}
		if x.IntN(4) == 0 {
			f.TargetGroup = "billing"
		}
		if x.IntN(4) == 0 {
			_, i := randomDeadLetter(x, log, now)
			f.Groups = []GroupID{i.Group}
		}
		by := newMatcher(&f, log, nil)
		for n := range int64(50) {
			r, want := randomDeadLetter(x, log, now)
			r.Offset, want.Position.Offset = n, n
			got := by.prefilter(&r) && (!by.needsIncident || by.read() != nil)
			require.Equal(t, f.Match(&want), got, "%+v: %+v", f, want)
			by.rec = &r
			by.Take(&r)
			cause := by.cause()
			require.Equal(t, want.Cause(), cause.text)
			require.Equal(t, want.Group, cause.group.id)
			if got {
				meant++
				i := *by.read()
				i.Group = want.Group
				require.Equal(t, want, i)
			}
		}
	}
	require.Greater(t, meant, 500)
}

// randomDeadLetter returns a dead letter whose fields come from a few values, so that records often share
// them.
func randomDeadLetter(x *rand.Rand, log Log, now time.Time) (delay.Record, Incident) {
	class := []string{"Timeout", "com.example.Timeout", "Rejected", ""}[x.IntN(4)]
	message := []string{fmt.Sprint("Order ", x.IntN(3), " refused"), "refused", " \t", ""}[x.IntN(4)]
	r := deadLetter(log.Topic, 0, 0, now.Add(-time.Duration(x.IntN(30))*time.Minute), fmt.Sprint("k", x.IntN(3)), class, message)
	if x.IntN(2) == 0 {
		r.Headers = append(r.Headers, delay.Header{Key: []byte(delay.HeaderTargetGroup), Value: []byte("billing")})
	}
	if x.IntN(2) == 0 {
		r.Headers[0].Value = []byte(delay.ReasonTargetRefused)
	}
	if x.IntN(2) == 0 {
		detail := fmt.Sprintf("refused %d times; read at orders/%d/7", x.IntN(3), x.IntN(3))
		r.Headers = append(r.Headers, delay.Header{Key: []byte(delay.HeaderDLQDetail), Value: []byte(detail)})
	}
	return r, NewIncident(log, &r)
}

// Error messages that differ only in their numbers share a cache key. They must still get separate error groups
// if the numbers are codes, such as an HTTP status.
func TestCachingErrorPatternsNeverChangesErrorGroup(t *testing.T) {
	seed := testseed.Get(t)
	x := rand.New(rand.NewPCG(seed, 0))
	parts := []string{
		"order #", "errno #", "SQLSTATE[#]", "ORA-#:", "code #", "HTTP #", "status #", "# Service Unavailable", "[#] during", "10.0.0.7:#", "10.#.0.7",
		"[2001:db8::#]:#", "id=a#b#c", "#-#-#", "0f8fad5b-d9cb-469f-a165-7086#", "host#", "at #:#:#", "Dec #, #", "\"#\"", "column \"c#\"", "-#", "#.#", "0x#",
		"http://host:#/orders/#?x=#", "user#@example.com", "failed", "is", "'#'", "{\"code\":#}", "%#", "Error: #", "error code: #",
	}
	by := newMatcher(&Filter{}, Log{Topic: "orders-dlq"}, nil)
	for range 20_000 {
		var message []string
		for range 1 + x.IntN(3) {
			part := parts[x.IntN(len(parts))]
			for strings.Contains(part, "#") {
				digits := fmt.Sprintf("%07d", x.IntN(10_000_000))
				part = strings.Replace(part, "#", digits[x.IntN(len(digits)):], 1)
			}
			message = append(message, part)
		}
		r := deadLetter("orders-dlq", 0, 0, time.Now(), "k", "Timeout", strings.Join(message, " "))
		want := NewIncident(by.log, &r)
		require.True(t, by.prefilter(&r))
		require.Equal(t, want.Group, by.cause().group.id, want.Message)
	}
	require.NotEmpty(t, by.causes.shapes)
}

func BenchmarkPrefilter(b *testing.B) {
	records := make([]delay.Record, 1000)
	for n := range records {
		records[n] = deadLetter("orders-dlq", 0, int64(n), time.Now(), "k", "Timeout", fmt.Sprintf("no answer to order %d", n))
	}
	for name, f := range map[string]Filter{"class": {Classes: []string{"Rejected"}}, "text": {Text: "refused"}} {
		by := newMatcher(&f, Log{}, nil)
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for n := 0; b.Loop(); n++ {
				by.prefilter(&records[n%len(records)])
			}
		})
	}
}

func TestScanMasksErrorMessages(t *testing.T) {
	by := newMatcher(&Filter{}, Log{Topic: "orders-dlq"}, mask.New([]string{"card"}))
	rec := delay.Record{Headers: []delay.Header{{Key: []byte("last-error-msg"), Value: []byte("no card=4242, total=12")}}}
	require.True(t, by.prefilter(&rec))
	require.Equal(t, "no card=***, total=12", by.read().Message)
	require.Equal(t, "no card=***, total=12", by.cause().text)
}

// BenchmarkScannedGroups measures the cost of finding one record's error group.
func BenchmarkScannedGroups(b *testing.B) {
	for name, message := range map[string]string{"same message": "no answer", "others": "no answer to order %d after %[1]d ms"} {
		records := make([]delay.Record, 10_000)
		for n := range records {
			text := message
			if name == "others" {
				text = fmt.Sprintf(message, n)
			}
			records[n] = deadLetter("orders-dlq", 0, int64(n), time.Now(), fmt.Sprint("k", n), "Timeout", text)
		}
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			by, met := newMatcher(&Filter{}, Log{}, nil), groupDeltas{total: newScanGroups(time.Now())}
			for n := 0; b.Loop(); n++ {
				if by.prefilter(&records[n%len(records)]) {
					met.add(by, records[n%len(records)].Key)
				}
				if n%1000 == 0 {
					met.flush()
				}
			}
		})
	}
}
