package provision

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// StrimziOptions describe the Strimzi installation.
type StrimziOptions struct {
	Cluster string // the name of the Kafka resource
	Version string // of the API: v1 or v1beta2
	SCRAM   bool   // users without a certificate log in with SCRAM-SHA-512
}

// The limits of Kubernetes, and Strimzi's for a user with a certificate.
const (
	maxLabel      = 63
	maxObjectName = 253
	maxCommonName = 64
)

var objectName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$`)

func isObjectName(name string, limit int) bool {
	return len(name) <= limit && objectName.MatchString(name)
}

var (
	strimziTypes    = map[string]string{"topic": "topic", "group": "group", "transactional-id": "transactionalId"}
	strimziPatterns = map[string]string{"literal": "literal", "prefixed": "prefix"}
)

// Strimzi returns the list as KafkaTopic and KafkaUser resources. Names are in Go's quoted form, which YAML reads alike.
func Strimzi(l *List, o StrimziOptions) (string, error) {
	if !isObjectName(o.Cluster, maxLabel) {
		return "", fmt.Errorf("--strimzi-cluster is %q, must be the name of a Kafka resource, such as my-cluster", o.Cluster)
	}
	if o.Version != "v1" && o.Version != "v1beta2" {
		return "", fmt.Errorf("--strimzi-api is %q, must be v1 or v1beta2", o.Version)
	}
	var d document
	d.header(l)
	for _, t := range l.Topics {
		o.writeTopic(&d, t)
	}
	principals := map[string]string{}
	for _, p := range l.Principals {
		name, authentication, err := o.user(p.Name)
		if err != nil {
			return "", err
		}
		if other, taken := principals[name]; taken {
			return "", fmt.Errorf("the principals %q and %q would be the same KafkaUser: rename one", other, p.Name)
		}
		principals[name] = p.Name
		o.writeUser(&d, name, authentication, p.ACLs)
	}
	return d.String(), nil
}

// user returns the name and the authentication type from which Strimzi derives the principal.
func (o StrimziOptions) user(principal string) (name, authentication string, err error) {
	if name, ok := strings.CutPrefix(principal, "User:CN="); ok && isObjectName(name, maxCommonName) {
		return name, "tls", nil
	}
	name, ok := strings.CutPrefix(principal, "User:")
	if !ok || !isObjectName(name, maxObjectName) {
		return "", "", fmt.Errorf("no KafkaUser can have the principal %q: give User:NAME or User:CN=NAME with a name of lower-case letters, digits, - and dots, or use another --format", principal)
	}
	if o.SCRAM {
		return name, "scram-sha-512", nil
	}
	return name, "", nil
}

func (o StrimziOptions) begin(d *document, kind, name string) {
	d.linef(`---
apiVersion: kafka.strimzi.io/%s
kind: %s
metadata:
  name: %q
  labels:
    strimzi.io/cluster: %q
spec:`, o.Version, kind, name, o.Cluster)
}

func (o StrimziOptions) writeTopic(d *document, t Topic) {
	name := t.Name
	if !isObjectName(name, maxObjectName) {
		name = identifier("-", name)
	}
	o.begin(d, "KafkaTopic", name)
	d.linef("  topicName: %q", t.Name)
	d.linef("  partitions: %d", t.Partitions)
	d.linef("  replicas: %d", t.Replication)
	d.linef("  config:")
	for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
		d.linef("    %s: %q", key, t.Configs[key])
	}
}

func (o StrimziOptions) writeUser(d *document, name, authentication string, acls []ACL) {
	o.begin(d, "KafkaUser", name)
	if authentication != "" {
		d.linef("  authentication:\n    type: %s", authentication)
	}
	d.linef("  authorization:\n    type: simple\n    acls:")
	for _, acl := range acls {
		d.comment("      ", acl.reason())
		if acl.Type == "cluster" {
			d.linef("      - resource: {type: cluster}")
		} else {
			d.linef("      - resource: {type: %s, name: %q, patternType: %s}", strimziTypes[acl.Type], acl.Name, strimziPatterns[acl.Pattern])
		}
		d.linef("        operations: [%s]", acl.Operation)
	}
}
