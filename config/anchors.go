package config

import (
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"
)

const mergeTag = "!!merge"

// aliased returns the node that n refers to, or n if it is not an alias.
func aliased(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode && n.Alias != nil {
		return n.Alias
	}
	return n
}

// merge adds the keys of a merge key's (<<) mappings that the section does not have yet.
func (d *document) merge(n *yaml.Node, t reflect.Type, path string, values map[string]any) {
	mappings := []*yaml.Node{n}
	if list := aliased(n); list.Kind == yaml.SequenceNode {
		mappings = list.Content
	}
	d.merging++
	defer func() { d.merging-- }()
	for _, m := range mappings {
		d.nodes++
		if p := joinPath(path, "<<"); aliased(m).Kind != yaml.MappingNode || d.merging > maxMergeDepth {
			d.lines[p] = m.Line
			d.report(p, "", "want a mapping or a list of mappings, such as *defaults, that does not merge itself")
		} else if d.nodes <= maxNodes {
			d.mapping(aliased(m), t, path, values)
		}
	}
}

// maxMergeDepth ends a cycle of merge keys.
const maxMergeDepth = 32

// onlyDefinesAnchors reports whether an unknown top-level key is there to be referred to: its name begins with x-, as
// in Docker Compose, or its value has an anchor that is used.
func (d *document) onlyDefinesAnchors(key string, value *yaml.Node) bool {
	return strings.HasPrefix(key, "x-") || d.referenced[value]
}

// referencedNodes adds to found the nodes that the aliases in n refer to.
func referencedNodes(n *yaml.Node, found map[*yaml.Node]bool) map[*yaml.Node]bool {
	if n.Kind == yaml.AliasNode {
		found[n.Alias] = true
	}
	for _, child := range n.Content {
		referencedNodes(child, found)
	}
	return found
}
