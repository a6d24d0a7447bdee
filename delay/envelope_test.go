package delay_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestLazyAndEagerParsingOfDeadLetterHeadersAgree(t *testing.T) {
	files, err := filepath.Glob("testdata/*.json")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	var e delay.Envelope // reused across the dead letters of all frameworks
	for range 2 {
		for _, file := range files {
			for _, records := range readGolden(t, file) {
				for _, rec := range records {
					want := delay.ReadLetter(rec)
					e.Take(rec)
					require.Equal(t, want, e.Letter(), file)
					require.Equal(t, want.Died, e.DeadLetteredAt())
					require.Equal(t, want.Reason, e.Reason())
					require.Equal(t, want.Class, e.Class())
					require.Equal(t, want.Message, e.Message())
					require.Equal(t, want.Detail, e.Detail())
					require.Equal(t, want.Attempts, e.Attempts())
				}
			}
		}
	}
}

func TestDeadLettersWithDifferentErrorsNeverShareCacheKey(t *testing.T) {
	values := []string{
		"", " ", "a", "a\tb", "a b", "\x00", string(delay.ReasonLoop), "refused; read at orders/0/1", "refused; read at orders/0/2",
		"refused; read at nowhere", "refused;\tread at orders/0/1", "refused", strings.Repeat("x", 5000), strings.Repeat("x", 5000) + "y",
	}
	var e delay.Envelope
	told := map[string]string{}
	for _, reason := range values {
		for _, message := range values {
			for _, detail := range values {
				e.Take(&delay.Record{Headers: []delay.Header{
					{Key: []byte(delay.HeaderDLQReason), Value: []byte(reason)},
					{Key: []byte(delay.HeaderLastErrorClass), Value: []byte(reason)},
					{Key: []byte(delay.HeaderLastErrorMsg), Value: []byte(message)},
					{Key: []byte(delay.HeaderDLQDetail), Value: []byte(detail)},
				}})
				all := fmt.Sprintf("%q", []string{string(e.Reason()), e.Class(), e.Message(), e.Detail()})
				cause := string(e.AppendCause(nil))
				if before, known := told[cause]; known {
					require.Equal(t, before, all)
				}
				told[cause] = all
			}
		}
	}
	require.Less(t, len(told), len(values)*len(values)*len(values), "where the record was read is no part of it")
}
