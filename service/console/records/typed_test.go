package records

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestPagesUnderstandSpacesAndNumberKeys(t *testing.T) {
	timer := order("\x00\x00\x12\x67", "reminder")
	timer.Headers = append(timer.Headers, kgo.RecordHeader{Key: "tenant", Value: []byte("acme")})
	f := serve(t, timer)

	require.Contains(t, f.Partial(listRoute+"?header=tenant+%3D+acme").Text(), "reminder")
	for _, search := range []string{listRoute + "?key=", "history?q="} {
		require.Contains(t, f.Partial(search+"4711").Text(), "as a Java integer: search for the key hex:00001267")
		require.NotContains(t, f.Partial(search+"4712").Text(), "hex:0")
	}
}

func TestPagesExplainAMissByContent(t *testing.T) {
	timer := order("k", "reminder")
	timer.Value = []byte(`{"tenant":"acme"}`)
	f := serve(t, timer)

	for _, link := range []string{listRoute + "?", changeRoute + "?action=cancel&matching=1&"} {
		require.Regexp(t, `Searched 1 record by content.*A similar one is "tenant"`, f.Partial(link+"field=tennant%3Dacme").Text(), link)
		require.NotContains(t, f.Partial(link+"field=tenant%3Dacme").Text(), "by content, without", link)
	}
	require.Contains(t, f.Partial(listRoute+"?header=tenant!%3Dacme").Text(), "cannot exclude")
}
