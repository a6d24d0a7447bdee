package deadletter

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview"
)

// BenchmarkSearch measures a value of about 300 B that does not match. The store's search and pending records use "match".
func BenchmarkSearch(b *testing.B) {
	order := `{"id":"o-17","customer":{"id":"c9","name":"NAME"},"currency":"USD","items":[` + strings.Repeat(`{"sku":"tea-green","count":2,"price":1.50},`, 5) + `{}]}`
	for _, c := range []struct {
		name, customer string
		filter         Filter
	}{
		{"plain", "Miller", Filter{Payload: "c4711"}},
		{"plain-in-escaped", `M\u00fcller`, Filter{Payload: "c4711"}},
		{"plain-in-cyrillic", strings.Repeat(`\u0416`, 40), Filter{Payload: "c4711"}},
		{"as-shown", `M\u00fcller`, Filter{Payload: `"currency": "EUR"`}},
		{"field", "Miller", Filter{Fields: []string{"customer.id=c4711"}}},
		{"absent-field", "Miller", Filter{Fields: []string{"tenant=acme"}}},
	} {
		rec := &delay.Record{Value: []byte(strings.Replace(order, "NAME", c.customer, 1))}
		content, err := recordview.Viewer{}.Matcher(c.filter.Fields, nil, c.filter.Payload)
		require.NoError(b, err)
		b.Run(c.name+"/match", func(b *testing.B) {
			ctx := b.Context()
			for b.Loop() {
				_, _ = content.Match(ctx, rec)
			}
		})
		b.Run(c.name+"/scan", func(b *testing.B) {
			m := newMatcher(&c.filter, Log{}, nil)
			m.useSchemas(b.Context(), recordview.Viewer{}, content)
			for b.Loop() {
				m.prefilter(rec)
			}
		})
	}
}
