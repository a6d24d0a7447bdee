package provision

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"delay-scheduler/service/cluster/preflight"
)

// Shell returns a POSIX shell script that applies the list with Kafka's tools.
func Shell(l *List, brokers []string) string {
	var commands document
	for _, t := range l.Topics {
		commands.linef("")
		commands.comment("", t.Role)
		commands.linef(`kafka-topics.sh "$@" --create --if-not-exists %s --partitions=%d --replication-factor=%d \`,
			option("topic", t.Name), t.Partitions, t.Replication)
		var configs []string
		for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
			configs = append(configs, option("config", key+"="+t.Configs[key]))
		}
		commands.linef("  %s", strings.Join(configs, continuation))
	}
	for _, call := range aclCalls(l) {
		call.write(&commands)
	}

	var d document
	d.linef("#!/bin/sh")
	d.header(l)
	d.linef("#")
	d.comment("", "Usage: [BOOTSTRAP_SERVER=HOST:PORT] sh FILE [--command-config admin.properties]")
	d.comment("", "It is safe to repeat. It changes no existing topic and removes no ACL.")
	d.linef("set -eu")
	if strings.ContainsFunc(commands.String(), func(c rune) bool { return c > unicode.MaxASCII }) {
		d.linef("export LC_ALL=C.UTF-8 # Java decodes its arguments by the locale.")
	}
	d.linef("brokers=%s", shellWord(strings.Join(brokers, ",")))
	d.linef(`set -- --bootstrap-server "${BOOTSTRAP_SERVER:-$brokers}" "$@"`)
	return d.String() + commands.String()
}

const continuation = " \\\n  "

// aclCall is one run of kafka-acls.sh, which allows each of the principals the operation on each of the resources.
type aclCall struct {
	aclKind
	principals []string
	resources  []preflight.Resource
	reasons    []string
}

// aclKind is what the ACLs of one call have in common.
type aclKind struct {
	operation, pattern string
	optional           bool
}

// aclCalls groups the ACLs into few calls, because each starts a JVM. The optional ones come last, in calls of their own.
func aclCalls(l *List) []aclCall {
	var required, optional []aclCall
	for _, p := range l.Principals {
		for _, acl := range p.ACLs {
			call := aclCall{aclKind{acl.Operation, acl.Pattern, acl.Optional}, []string{p.Name}, []preflight.Resource{acl.Resource}, []string{acl.reason()}}
			if acl.Optional {
				optional = append(optional, call)
			} else {
				required = append(required, call)
			}
		}
	}
	calls := mergeCalls(slices.Concat(required, optional), func(a, b aclCall) bool { return slices.Equal(a.resources, b.resources) })
	return mergeCalls(calls, func(a, b aclCall) bool { return slices.Equal(a.principals, b.principals) })
}

// mergeCalls joins the calls of one kind that match. That grants nothing more if they have the same principals or the
// same resources.
func mergeCalls(calls []aclCall, match func(a, b aclCall) bool) (merged []aclCall) {
	for _, call := range calls {
		i := slices.IndexFunc(merged, func(m aclCall) bool { return m.aclKind == call.aclKind && match(m, call) })
		if i < 0 {
			merged = append(merged, call)
			continue
		}
		m := &merged[i]
		m.principals = union(m.principals, call.principals)
		m.resources = union(m.resources, call.resources)
		m.reasons = union(m.reasons, call.reasons)
	}
	return merged
}

func union[T comparable](all, more []T) []T {
	for _, v := range more {
		if !slices.Contains(all, v) {
			all = append(all, v)
		}
	}
	return all
}

func (c aclCall) write(d *document) {
	d.linef("")
	for _, reason := range c.reasons {
		d.comment("", reason)
	}
	lines := []string{`kafka-acls.sh "$@" --add ` + option("operation", c.operation) + " " + option("resource-pattern-type", c.pattern)}
	for _, p := range c.principals {
		lines = append(lines, option("allow-principal", p))
	}
	for _, r := range c.resources {
		if r.Type == "cluster" {
			lines = append(lines, "--cluster")
		} else {
			lines = append(lines, option(r.Type, r.Name))
		}
	}
	d.linef("%s", strings.Join(lines, continuation))
}

// option joins the name and the value, so that a value such as --help stays a value.
func option(name, value string) string { return "--" + name + "=" + shellWord(value) }

var plainWord = regexp.MustCompile(`^[\w.:=-]+$`)

func shellWord(s string) string {
	if plainWord.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
