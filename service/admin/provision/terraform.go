package provision

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"
)

var (
	terraformTypes    = map[string]string{"topic": "Topic", "group": "Group", "cluster": "Cluster", "transactional-id": "TransactionalID"}
	terraformPatterns = map[string]string{"literal": "Literal", "prefixed": "Prefixed"}
)

// Terraform returns the list as a module for the provider Mongey/kafka, without the provider's configuration.
func Terraform(l *List) (string, error) {
	var d document
	d.header(l)
	d.linef(`
terraform {
  required_providers {
    kafka = {
      source = "Mongey/kafka"
    }
  }
}`)
	for _, t := range l.Topics {
		writeTerraformTopic(&d, t)
	}
	for _, p := range l.Principals {
		for _, acl := range p.ACLs {
			for _, name := range []string{p.Name, acl.Name} {
				if !norm.NFC.IsNormalString(name) {
					return "", fmt.Errorf("the name %+q is not in Unicode's form NFC, so Terraform would change it: use another name or --format", name)
				}
			}
			writeTerraformACL(&d, p.Name, acl)
		}
	}
	return d.String(), nil
}

func writeTerraformTopic(d *document, t Topic) {
	d.linef("")
	d.comment("", t.Role)
	d.linef(`resource "kafka_topic" %q {`, identifier("_", "topic", t.Name))
	d.linef("  name               = %s", hclString(t.Name))
	d.linef("  partitions         = %d", t.Partitions)
	d.linef("  replication_factor = %d", t.Replication)
	d.linef("  config = {")
	width := 0 // terraform fmt aligns the values
	for key := range t.Configs {
		width = max(width, len(hclString(key)))
	}
	for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
		d.linef("    %-*s = %s", width, hclString(key), hclString(t.Configs[key]))
	}
	d.linef("  }")
	// The provider replaces a topic to lower its partition count, which would delete the pending records.
	d.linef("  lifecycle {\n    prevent_destroy = true\n  }\n}")
}

func writeTerraformACL(d *document, principal string, acl ACL) {
	d.linef("")
	d.comment("", acl.reason())
	d.linef(`resource "kafka_acl" %q {`, identifier("_", acl.Operation, acl.Pattern, acl.Type, acl.Name, principal))
	d.linef("  acl_principal                = %s", hclString(principal))
	d.linef(`  acl_host                     = "*"`)
	d.linef("  acl_operation                = %q", acl.Operation)
	d.linef(`  acl_permission_type          = "Allow"`)
	d.linef("  resource_type                = %q", terraformTypes[acl.Type])
	d.linef("  resource_name                = %s", hclString(acl.Name))
	d.linef("  resource_pattern_type_filter = %q", terraformPatterns[acl.Pattern])
	d.linef("}")
}

// hclEscapes also escapes $ and %, which can begin a template.
var hclEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\u0024`, "%", `\u0025`)

// hclString quotes a text of printable characters.
func hclString(s string) string { return `"` + hclEscapes.Replace(s) + `"` }
