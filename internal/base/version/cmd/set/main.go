// Command set writes a version into every file of the current directory's source tree that states it, for "make set-version".
package main

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"
)

const changelog = "CHANGELOG.md"

var (
	// number is the form that Go, Maven, pip and Helm all read alike.
	number = regexp.MustCompile(`^(0|[1-9]\d*)(\.(0|[1-9]\d*)){2}$`)
	// heading matches a release in the changelog: its version, and the rest of the line.
	heading = regexp.MustCompile(`(?m)^## (\S+)(.*)`)
	maven   = regexp.MustCompile(`(<artifactId>delay-scheduler-[\w-]+</artifactId>\s*<version>)\d[^<]*`)
)

// places has the pattern that finds the version in each file. Except in the changelog, its group is the text before the version.
var places = map[string]*regexp.Regexp{
	"internal/base/version/version.go":  regexp.MustCompile(`(?m)^(const Release = ")[^"]+`),
	"clients/python/pyproject.toml":     regexp.MustCompile(`(?m)^(version = ")[^"]+`),
	"deploy/helm/Chart.yaml":            regexp.MustCompile(`(?m)^(version: )\S+`),
	"clients/java/pom.xml":              maven,
	"clients/java/example/pom.xml":      maven,
	"clients/java/headers/pom.xml":      maven,
	"clients/java/junit/pom.xml":        maven,
	"clients/java/spring/boot3/pom.xml": maven,
	"clients/java/spring/boot4/pom.xml": maven,
	"docs/guides/spring.md":             maven,
	"docs/guides/testing.md":            maven,
	changelog:                           heading,
}

func main() {
	if err := set(strings.Join(os.Args[1:], " ")); err != nil {
		fmt.Fprintln(os.Stderr, "set the version:", err)
		os.Exit(1)
	}
}

func set(version string) error {
	changed, err := changes(os.DirFS("."), strings.TrimPrefix(version, "v"))
	if err != nil {
		return err
	}
	for name, text := range changed {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil { // The file keeps its mode.
			return err
		}
	}
	return nil
}

// changes returns the new text of each file that states another version.
func changes(tree fs.FS, version string) (map[string]string, error) {
	if !number.MatchString(version) {
		return nil, fmt.Errorf("%q is not three numbers: pass one such as VERSION=1.2.3", version)
	}
	changed := map[string]string{}
	for name, pattern := range places {
		old, err := fs.ReadFile(tree, name)
		if err != nil {
			return nil, err
		}
		var text string
		switch {
		case !pattern.Match(old):
			return nil, fmt.Errorf("%s states no version: it must match %s", name, pattern)
		case name == changelog:
			text = withHeading(string(old), version)
		default:
			text = pattern.ReplaceAllString(string(old), "${1}"+version)
		}
		if text != string(old) {
			changed[name] = text
		}
	}
	return changed, nil
}

// withHeading makes version the changelog's first section. It renames an unreleased section, and keeps a released one.
func withHeading(text, version string) string {
	const unreleased = " (unreleased)"
	first := heading.FindStringSubmatch(text)
	if first[1] == version {
		return text
	}
	lines := "## " + version + unreleased
	if !strings.HasPrefix(first[2], unreleased) {
		lines += "\n\n" + first[0]
	}
	return strings.Replace(text, first[0], lines, 1)
}
