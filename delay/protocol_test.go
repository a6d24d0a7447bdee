package delay_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/delay/internal/dialect"
)

const protocolMismatch = "list A is the constants, list B is docs/reference/protocol.md"

func TestProtocolPageListsEveryHeader(t *testing.T) {
	t.Parallel()
	documented := protocolRows(t, "| Header | Format | Writer | Meaning |")
	require.ElementsMatch(t, stringConstants(t, "Header"), documented, protocolMismatch)
}

func TestProtocolPageListsEveryReason(t *testing.T) {
	t.Parallel()
	documented := protocolRows(t, "| Reason | Writer | When | Cause |")
	require.ElementsMatch(t, stringConstants(t, "Reason"), documented, protocolMismatch)
	for _, reason := range documented {
		require.Contains(t, delay.Reasons(), delay.Reason(reason))
	}
}

// protocolRows returns the first column of the tables in protocol.md with the given header row. No cell may be empty.
func protocolRows(t *testing.T, head string) (names []string) {
	t.Helper()
	page, err := os.ReadFile("../docs/reference/protocol.md")
	require.NoError(t, err)
	for _, rest := range strings.Split(string(page), head+"\n")[1:] {
		table, _, _ := strings.Cut(rest, "\n\n")
		for _, row := range strings.Split(strings.TrimSpace(table), "\n")[1:] {
			cells := strings.Split(strings.Trim(row, "|"), "|")
			require.Len(t, cells, strings.Count(head, "|")-1, row)
			for _, cell := range cells {
				require.NotEmpty(t, strings.TrimSpace(cell), row)
			}
			names = append(names, strings.Trim(cells[0], " `"))
		}
	}
	require.NotEmpty(t, names, "no table begins with %s", head)
	return names
}

// stringConstants returns the values of the constants whose names have the prefix, in this package.
// It reads the source, so that a new constant is found without being added to a list.
func stringConstants(t *testing.T, prefix string) (values []string) {
	t.Helper()
	paths, err := filepath.Glob("*.go")
	require.NoError(t, err)
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for node := range ast.Preorder(file) {
			spec, ok := node.(*ast.ValueSpec)
			if !ok {
				continue
			}
			for i, expr := range spec.Values {
				if name := spec.Names[i].Name; strings.HasPrefix(name, prefix) {
					literal, ok := expr.(*ast.BasicLit)
					require.True(t, ok, "%s must be a string literal", name)
					value, err := strconv.Unquote(literal.Value)
					require.NoError(t, err, name)
					values = append(values, value)
				}
			}
		}
	}
	return values
}

// Package dialect repeats the scheduler's header names as literals, because it cannot import this package.
func TestNativeDialectHeaderNamesHaveExportedConstants(t *testing.T) {
	t.Parallel()
	constants := stringConstants(t, "Header")
	for _, spec := range dialect.Specs {
		if spec.Dialect == dialect.Native {
			require.Contains(t, constants, spec.Name)
		}
	}
}
