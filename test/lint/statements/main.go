// Command statements reports statements that do more than one thing: parallel assignments, and side effects in the header of an if
// or a switch. `make lint` runs it in the repository's root.
//
// It reads only syntax, so one run covers every module, platform and build tag. Tests and benchmarks are exempt.
package main

import (
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"slices"
	"strings"
)

var exemptDirs = []string{"bench", "internal/testing", "test"}

func main() {
	findings, err := checkTree(os.DirFS("."))
	if err != nil {
		fmt.Fprintln(os.Stderr, "check statements:", err)
		os.Exit(2)
	}
	for _, finding := range findings {
		fmt.Println(finding)
	}
	if len(findings) > 0 {
		os.Exit(1)
	}
}

// checkTree returns a line with the position and the fix for each rejected statement in the product's source.
func checkTree(tree fs.FS) ([]string, error) {
	var findings []string
	files := token.NewFileSet()
	err := fs.WalkDir(tree, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir():
			if slices.Contains(exemptDirs, path) || isIgnoredDir(entry.Name()) {
				return fs.SkipDir
			}
			return nil
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(tree, path)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(files, path, source, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		checkFile(file, func(at token.Pos, message string) {
			findings = append(findings, fmt.Sprintf("%s: %s", files.Position(at), message))
		})
		return nil
	})
	return findings, err
}

// isIgnoredDir reports whether a directory holds fixtures, caches or other people's code.
func isIgnoredDir(name string) bool {
	hidden := name != "." && strings.HasPrefix(name, ".")
	return hidden || name == "testdata" || name == "vendor"
}
