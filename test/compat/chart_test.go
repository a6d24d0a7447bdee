//go:build compat

package compat

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// valueSchema is the part of a JSON Schema that names a chart's values.
type valueSchema struct {
	Definitions map[string]valueSchema
	Ref         string `json:"$ref"`
	Properties  map[string]valueSchema
	Items       *valueSchema
	Enum        []any
}

// names lists every value below path, and the choices of each enumeration.
func (s valueSchema) names(path string, definitions map[string]valueSchema) []string {
	if name, found := strings.CutPrefix(s.Ref, "#/definitions/"); found {
		return definitions[name].names(path, definitions)
	}
	facts := []string{path}
	for name, property := range s.Properties {
		facts = append(facts, property.names(path+"."+name, definitions)...)
	}
	if s.Items != nil {
		facts = append(facts, s.Items.names(path+"[]", definitions)...)
	}
	for _, choice := range s.Enum {
		facts = append(facts, fmt.Sprintf("%s = %v", path, choice))
	}
	return facts
}

// Helm refuses a value that the schema does not name, so the schema lists all that users can have set.
func TestAPIKeepsChartValues(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		names := func(v version) []string {
			schema := decode[valueSchema](t, v.file(t, "deploy/helm/values.schema.json"))
			return schema.names("", schema.Definitions)
		}
		was := names(release)
		require.Subset(t, was, []string{".dlq.volume.size", ".extraEnv[].value", ".kind = StatefulSet"}, "the schema was not parsed")
		requireKept(t, was, names(current))
	})
}
