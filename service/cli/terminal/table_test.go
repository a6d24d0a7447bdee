package terminal

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testcli"
)

func TestWrapKeepsWordsWhole(t *testing.T) {
	require.Equal(t, "one two\nthree", Wrap("one two  three", 7))
	require.Equal(t, "a\nretention.ms=1\nb", Wrap("a retention.ms=1 b", 5))
	require.Equal(t, "retention.ms=1\nsegment.ms=1\none\ntwo", Wrap("retention.ms=1 segment.ms=1 one two", 5))
	require.Empty(t, Wrap("", 5))

	t.Setenv("COLUMNS", "1") // the last column gets its minimum width
	var out strings.Builder
	require.NoError(t, WrappedTable(&out, []string{"A", "TEXT"}, [][]string{{"ä", "first second third fourth fifth sixth seventh", "-> \x1b[2J"}}))
	require.Equal(t, "A  TEXT\nä  first second third fourth fifth sixth\n   seventh\n   -> \\u001b[2J\n", out.String())
}

func TestColumnsAlignByDisplayWidth(t *testing.T) {
	var out strings.Builder
	require.NoError(t, Table(&out, []string{"", "N", "NOTE"}, [][]string{{"注文", "100", ""}, {" a", "7", "x  y"}}))
	require.Equal(t, "      N    NOTE\n注文  100\n a    7    x  y\n", out.String())
}

func TestNoteUnderTableRowPrintsAtTinyOrInvalidWidth(t *testing.T) {
	for _, columns := range []string{"1", "2", "3", "4", "0", "-1", "wide"} {
		t.Setenv("COLUMNS", columns)
		var out strings.Builder
		require.NoError(t, AnnotatedTable(&out, []string{"A"}, [][]string{{"row"}}, [][]string{{"a long note"}}))
		require.Contains(t, out.String(), "A\nrow\n  a")
	}
}

func TestTableRowsStayOnOneLine(t *testing.T) {
	var b bytes.Buffer
	long := strings.Repeat("\x1b", 1<<20)
	require.NoError(t, Table(&b, []string{"A", "B"}, [][]string{{testcli.ControlText, "b"}, {long, "\xff\xfe"}}))

	testcli.RequirePrintable(t, b.String())
	require.Equal(t, 3, strings.Count(b.String(), "\n"))
	require.Less(t, b.Len(), 4*maxCell*len(`\u001b`))
}
