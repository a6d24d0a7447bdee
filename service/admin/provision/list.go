// Package provision writes a list of topics and ACLs in the formats that a cluster's administrators apply: a shell script,
// Strimzi resources and Terraform. It has no state and contacts no cluster.
package provision

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"delay-scheduler/service/cluster/preflight"
)

// List has the topics to create and the ACLs to grant. Its JSON is the output of "topics export --format json".
type List struct {
	Topics     []Topic     `json:"topics"`
	Principals []Principal `json:"principals"`
	Notes      []string    `json:"notes"`
	Warnings   []string    `json:"warnings,omitempty"` // what applying the list can destroy
	Command    string      `json:"command,omitempty"`  // the command line that made the list
}

// Topic is a topic to create.
type Topic struct {
	Name        string            `json:"name"`
	Role        string            `json:"role"` // as in preflight.PlannedTopic
	Partitions  int32             `json:"partitions"`
	Replication int16             `json:"replication"`
	Configs     map[string]string `json:"configs"`
}

// Principal is a Kafka principal with the ACLs of all its roles.
type Principal struct {
	Name  string   `json:"principal"`
	Roles []string `json:"roles"`
	ACLs  []ACL    `json:"acls"`
}

// ACL allows one operation on one resource, from any host.
type ACL struct {
	preflight.AccessRule
	// Optional means that an administrator may leave the ACL out, and loses only what Why says.
	Optional bool `json:"optional"`
}

// Implies reports whether a makes other unnecessary. An optional ACL never replaces a required one.
func (a ACL) Implies(other ACL) bool {
	weaker := a.Optional && !other.Optional
	if weaker || a.Resource != other.Resource {
		return false
	}
	if other.Operation == "Describe" {
		return slices.Contains([]string{"Describe", "Read", "Write"}, a.Operation)
	}
	return a.Operation == other.Operation
}

func (a ACL) reason() string {
	if a.Optional {
		return "optional: " + a.Why
	}
	return a.Why
}

// Grant adds a role's ACLs to a principal. Each principal and ACL is listed once, because two Strimzi or Terraform
// resources for the same thing would undo each other.
func (l *List) Grant(principal, role string, acls []ACL) {
	i := slices.IndexFunc(l.Principals, func(p Principal) bool { return p.Name == principal })
	if i < 0 {
		i = len(l.Principals)
		l.Principals = append(l.Principals, Principal{Name: principal})
	}
	p := &l.Principals[i]
	p.Roles = append(p.Roles, role)
	for _, acl := range acls {
		if !slices.ContainsFunc(p.ACLs, func(granted ACL) bool { return granted.Implies(acl) }) {
			p.ACLs = append(slices.DeleteFunc(p.ACLs, acl.Implies), acl)
		}
	}
}

// Notef adds a note, unless the list has it.
func (l *List) Notef(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(l.Notes, note) {
		l.Notes = append(l.Notes, note)
	}
}

// CheckName returns an error if an ACL for a group or user of this name would apply to another one.
func CheckName(name string) error {
	switch {
	case name == "*":
		return fmt.Errorf("%q means all names in an ACL: use another name", name)
	case name == "", !utf8.ValidString(name), strings.ContainsFunc(name, unprintable):
		return fmt.Errorf("%q must be one or more printable characters", name)
	case name != strings.TrimSpace(name):
		return fmt.Errorf("%q begins or ends with a space, which Kafka's tools remove: use another name", name)
	}
	return nil
}

func unprintable(c rune) bool { return !unicode.IsPrint(c) }

// document is the text of a format. All formats begin a comment with #.
type document struct{ strings.Builder }

func (d *document) linef(format string, args ...any) { fmt.Fprintf(d, format+"\n", args...) }

// comment writes one line. It replaces the characters that could end the comment.
func (d *document) comment(indent, text string) {
	d.linef("%s# %s", indent, strings.Map(func(c rune) rune {
		if unprintable(c) {
			return '?'
		}
		return c
	}, text))
}

func (d *document) header(l *List) {
	d.comment("", "Topics and ACLs for the Delay Scheduler, from:")
	d.comment("", "  "+l.Command)
	for _, warning := range l.Warnings {
		d.comment("", "warning: "+warning)
	}
	for _, p := range l.Principals {
		d.comment("", strings.Join(p.Roles, ", ")+": "+p.Name)
	}
	for _, note := range l.Notes {
		d.comment("", "note: "+note)
	}
}

var word = regexp.MustCompile(`[a-z0-9]+`)

// identifier returns a name of lower-case letters, digits and separators. Its hash keeps a_b and A.b apart. It depends
// only on parts, so that a later export does not rename a resource, which would delete the topic or ACL.
func identifier(separator string, parts ...string) string {
	const maxWords = 200 // Kubernetes allows 253 characters in all.
	text := strings.Join(parts, "\x00")
	words := strings.Join(word.FindAllString(strings.ToLower(text), -1), separator)
	sum := sha256.Sum256([]byte(text))
	return strings.TrimPrefix(fmt.Sprintf("%.*s%s%x", maxWords, words, separator, sum[:4]), separator)
}
