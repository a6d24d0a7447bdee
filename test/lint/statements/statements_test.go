package main

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func fileWith(statement string) *fstest.MapFile {
	return &fstest.MapFile{Data: []byte("package p\nfunc f() {\n" + statement + "\n}\n")}
}

func findingsFor(t *testing.T, statement string) []string {
	t.Helper()
	findings, err := checkTree(fstest.MapFS{"p.go": fileWith(statement)})
	require.NoError(t, err, statement)
	return findings
}

func TestPlainStatementsAreAccepted(t *testing.T) {
	for _, statement := range []string{
		"q[i], q[j] = q[j], q[i]",
		"s.a, s.b = s.b[:0], s.a",
		"s.a, err = g()",
		"v, ok := m[k]",
		"var a, b = g()",
		"const low, high = 1, 2",
		"if err := g(); err != nil {}",
		"if v, _ := g(); v.ready() {}",
		"if s.a, err = g(); err != nil {}",
		"switch n := g(); n {}",
		"switch n := g(); { case a: case n > 0: }",
		"switch v := g(); v.(type) {}",
		"for i = 0; i < n; i++ {}",
	} {
		require.Empty(t, findingsFor(t, statement), statement)
	}
}

func TestParallelAssignmentsAreRejected(t *testing.T) {
	for _, statement := range []string{
		"s.a, s.b = 1, 2",
		"a, b := g(), h()",
		"var a, b = 1, 2",
		"a, b = nil, a",
		"a, b = a[1:], b[1:]",
		"a, b, c = b, a, 0",
		"a = b, a",
		"if a, b := g(), h(); a < b {}",
		"for i, n := 0, 0; ; {}",
		"defer func() { a, b = 1, 2 }()",
	} {
		findings := findingsFor(t, statement)
		require.Len(t, findings, 1, statement)
		require.Contains(t, findings[0], parallelMessage, statement)
	}
}

func TestSideEffectsInHeadersAreRejected(t *testing.T) {
	for _, statement := range []string{
		"if g(); a {}",
		"if n++; n > 1 {}",
		"if n += 2; n > 1 {}",
		"if s.a = g(); s.a {}",
		"if err = g(); err != nil {}",
		"if a, err = g(); a {}",
		"if s.a, s.b = g(); s.b {}",
		"if a := g(); s.a { h(a) }",
		"if a {} else if g(); b {}",
		"switch n++; { case n > 1: }",
		"switch a := g(); b { case 1: h(a) }",
		"switch g(); v.(type) {}",
	} {
		findings := findingsFor(t, statement)
		require.Len(t, findings, 1, statement)
		require.Contains(t, findings[0], headerMessage, statement)
	}
}

func TestOnlyProductSourceIsChecked(t *testing.T) {
	tree := fstest.MapFS{}
	for _, path := range []string{
		"app/a_darwin.go", "service/dev/testclock/a.go",
		"app/a_test.go", "app/a.txt", "app/testdata/a.go", ".cache/a.go", "vendor/a.go", "bench/a.go", "internal/testing/a.go", "test/a.go",
	} {
		tree[path] = fileWith("a, b = 1, 2")
	}
	findings, err := checkTree(tree)
	require.NoError(t, err)
	require.Equal(t, []string{
		"app/a_darwin.go:3:1: " + parallelMessage,
		"service/dev/testclock/a.go:3:1: " + parallelMessage,
	}, findings)
}

func TestSyntaxErrorFailsTheCheck(t *testing.T) {
	_, err := checkTree(fstest.MapFS{"p.go": fileWith("a = = 1")})
	require.ErrorContains(t, err, "p.go:3")
}
