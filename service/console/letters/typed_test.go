package letters

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web"
)

func TestPagesUnderstandSpacesAndNumberKeys(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	x.produce(x.letter("\x00\x00\x00\x00\x00\x00\x12\x67", "Invalid", "no template", "tenant", "acme"))

	require.Contains(t, x.Get(web.Link(recordsRoute, "header", "tenant = acme")).Text(), "1 record")
	for _, route := range []string{recordsRoute, groupsRoute} {
		require.Contains(t, x.Get(web.Link(route, "key", "4711")).Text(), "as a Java long: search for the key hex:0000000000001267", route)
		require.NotContains(t, x.Get(web.Link(route, "key", "4712")).Text(), "hex:0", route)
	}
}

func TestPagesExplainAMissByContent(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	letter := x.letter("k", "Invalid", "no template")
	letter.Value = []byte(`{"<b>tenant":"acme"}`)
	x.produce(letter)

	for _, link := range []string{
		web.Link(recordsRoute, "field", "tenant=acme"), web.Link(replayRoute, "field", "tenant=acme"),
		web.Link(changeRoute, "action", "discard", "field", "tenant=acme"),
	} {
		page := x.Get(link)
		require.Contains(t, page.Text(), "Searched 1 dead letter by content", link)
		require.Contains(t, page.HTML, "&lt;b&gt;tenant", link)
	}
	require.Contains(t, x.Get(web.Link(recordsRoute, "header", "tenant!=acme")).Text(), "cannot exclude")
}
