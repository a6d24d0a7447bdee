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

// merge applies a YAML merge key (<<). It adds the keys of the mappings in n to values, unless the section already has them.
func (d *document) merge(n *yaml.Node, t reflect.Type, path string, values map[string]any) {
	mappings := []*yaml.Node{n}
	if list := aliased(n); list.Kind == yaml.SequenceNode {
		mappings = list.Content
	}
	d.merging++
	defer func() { d.merging-- }()
	for _, m := range mappings {
		d.nodes++
		p := joinPath(path, "<<")
		if aliased(m).Kind != yaml.MappingNode || d.merging > maxMergeDepth {
			d.lines[p] = m.Line
			d.report(p, "", "want a mapping or a list of mappings, such as *defaults, that does not merge itself")
		} else if d.nodes <= maxNodes {
			d.mapping(aliased(m), t, path, values)
		}
	}
}

// maxMergeDepth limits how deeply YAML merge keys (<<) may nest, so that a mapping that merges itself cannot loop forever.
const maxMergeDepth = 32

// onlyDefinesAnchors reports whether an unknown top-level key exists only to hold YAML anchors, and so is no
// error. That is so if its name begins with x-, as in Docker Compose, or if an alias refers to its value.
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
