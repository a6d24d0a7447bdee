package config

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestYAMLAnchorsAndMergeKeysAreResolved(t *testing.T) {
	for text, same := range map[string]string{
		"base: &b {id: x}\ngroup:\n  <<: *b":                                            "group: {id: x}",
		"x-all: {a: &a {id: a}}\nx-unused: 1\ngroup: {id: own, <<: *a}":                 "group: {id: own}",
		"x-a: &a {id: a}\ngroup: {<<: *a, id: own}":                                     "group: {id: own}",
		"x-a: &a {id: a}\nx-b: &b {id: b, instance_id: b}\ngroup: {<<: [*a, *b]}":       "group: {id: a, instance_id: b}",
		"x-a: &a {id: a}\nx-b: &b {<<: *a, instance_id: b}\ngroup: {<<: *b}":            "group: {id: a, instance_id: b}",
		"x-a: &a {id: a}\nx-l: &l [*a]\ngroup: {<<: *l}":                                "group: {id: a}",
		"x-a: &a {log: {level: warn}, group: {id: a}}\n<<: *a\ngroup: {instance_id: b}": "log: {level: warn}\ngroup: {instance_id: b}",
		"x-a: &a {group: {id: a, instance_id: a}}\n<<: *a\ngroup.id: own":               "group: {id: own, instance_id: a}",
		"group: {<<: {id: a}}":                  "group: {id: a}",
		"x-b: &b a:1,b:1\nkafka: {brokers: *b}": "kafka: {brokers: [a:1, b:1]}",
		"x-k: &k id\ngroup: {*k : a}":           "group: {id: a}",
		"sources:\n- &s {topics: [a], retry: {steps: [1s]}}\n- {<<: *s, topics: [b]}":     "sources: [{topics: [a], retry: {steps: [1s]}}, {topics: [b], retry: {steps: [1s]}}]",
		"sources:\n- &s {topics: [a], retry: {}}\n- {<<: *s, topics: [b], retry: null}":   "sources: [{topics: [a], retry: {}}, {topics: [b]}]",
		"x-r: &r {jitter: 0}\nsources: [{topics: [a], retry: {<<: *r, max_attempts: 2}}]": "sources: [{topics: [a], retry: {jitter: 0, max_attempts: 2}}]",
		"targets: {limits: [&l {topics: [a], rate: 5/s}, {<<: *l, topics: [b]}]}":         "targets: {limits: [{topics: [a], rate: 5/s}, {topics: [b], rate: 5/s}]}",
	} {
		require.Equal(t, load(t, same), load(t, text), text)
	}
}

func TestYAMLMergeKeyIsResolvedInCommandLineFlag(t *testing.T) {
	c, err := Load("", map[string]string{"targets.limits": "[&l {topics: [a], rate: 5/s}, {<<: *l, topics: [b]}]"})
	require.NoError(t, err)
	require.Equal(t, load(t, "targets: {limits: [{topics: [a], rate: 5/s}, {topics: [b], rate: 5/s}]}"), c)
}

func TestInvalidYAMLMergeIsReported(t *testing.T) {
	for text, want := range map[string]string{
		"x-a: &a {idd: a}\ngroup: {<<: *a}":           "group.idd (scheduler.yaml:1): unknown key, the nearest known one is group.id",
		"x-a: &a {level: loud}\nlog:\n  <<: *a":       `log.level is "loud" (scheduler.yaml:1)`,
		"x-a: &a {id: a, id: b}\ngroup: {<<: *a}":     "group.id (scheduler.yaml:1): duplicate key",
		"group: {<<: text}":                           "group.<< (scheduler.yaml:1): want a mapping or a list of mappings",
		"group: &g {<<: *g}":                          "does not merge itself",
		"group: &g {<<: [*g, *g, *g]}":                "the YAML expands to more than 100000 values",
		"soruces: [{retry: &r {}}, {retry: *r}]":      "soruces (scheduler.yaml:1): unknown key, the nearest known one is sources",
		"kafka: {x-a: 1}":                             "kafka.x-a (scheduler.yaml:1): unknown key",
		"kafka: {loop: &l {a: *l, b: *l, c: {d: 1}}}": "kafka.loop (scheduler.yaml:1): unknown key",
	} {
		require.Contains(t, strings.Join(refused(t, text, nil), "\n"), want, text)
	}
}
