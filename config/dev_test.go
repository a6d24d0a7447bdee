package config

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const tlsKeys = `enabled ca_file cert_file key_file server_name allow_common_name truststore_file truststore_password
	truststore_password_file keystore_file keystore_password keystore_password_file key_alias key_password key_password_file`

// notForDev has the keys that "scheduler dev -c" leaves out on purpose, by section.
var notForDev = map[string]string{
	"":                    "group transaction memory progress status clock schema_registry http access console log shutdown",
	"kafka":               "brokers properties_file properties_format client_id version metadata_refresh connect_timeout tls sasl",
	"kafka.tls":           tlsKeys,
	"kafka.sasl":          "mechanism username password password_file timeout oauth aws kerberos",
	"kafka.sasl.oauth":    "token_url client_id client_secret client_secret_file scope audience ca_file token_file extensions",
	"kafka.sasl.aws":      "region profile role_arn",
	"kafka.sasl.kerberos": "keytab_file service_name kdcs config_file",
	"group":               "id instance_id derive_instance_id session_timeout fast_failover rebalance_timeout rebalance_drain create_topics",
	"targets":             "state_topic",
	"transaction":         "interval timeout",
	"memory":              "budget max_in_flight cache_dir cache_size",
	"commit":              "interval metadata_limit",
	"progress":            "enabled topic",
	"status":              "enabled topic",
	"clock":               "max_skew on_jump",
	"dead_letters":        "enabled store store_file data_dir server retention alerts",
	"dead_letters.alerts": "webhook webhook_file format routing_key routing_key_file secret secret_file template_file rate repeat",
	"schema_registry":     "url username password password_file token token_file timeout tls",
	"schema_registry.tls": tlsKeys,
	"http":                "listen tls token token_file read_token read_token_file public_metrics metrics_per pprof",
	"http.tls":            "cert_file key_file",
	"access":              "proxies user_header groups_header operators viewers",
	"access.operators":    "users groups",
	"access.viewers":      "users groups",
	"console":             "enabled prefix hosts trace_url",
	"log":                 "level format",
	"shutdown":            "drain_timeout",
}

func devConfig(t *testing.T, text string, overrides map[string]string) (*DevFile, *Config) {
	t.Helper()
	f, err := ReadDevFile(writeFile(t, text))
	require.NoError(t, err)
	c, err := f.Load(overrides)
	require.NoError(t, err)
	return f, c
}

func TestEveryKeyIsClassifiedForDev(t *testing.T) {
	var classified []string
	for section, names := range devKeys {
		for _, name := range names {
			key := joinPath(section, name)
			require.False(t, IsSecret(key) || strings.HasSuffix(key, "_file"), "dev must not read %s", key)
			classified = append(classified, key)
		}
		if section != "" {
			parent, name := splitPath(strings.TrimSuffix(section, "[]"))
			require.Contains(t, devKeys[parent], name, "the keys of %s have no effect", section)
		}
	}
	for section, names := range notForDev {
		for name := range strings.FieldsSeq(names) {
			classified = append(classified, joinPath(section, name))
		}
	}
	for _, key := range keys(configType, "") {
		require.True(t, slices.Contains(classified, key), "add %s to devKeys if it decides what happens to a record, or else to notForDev", key)
	}
	require.ElementsMatch(t, keys(configType, ""), classified)
}

func TestDevResolvesNoKeyThatItLeavesOut(t *testing.T) {
	var text strings.Builder
	for _, key := range settable(configType, "") {
		if section, name := splitPath(key); slices.Contains(strings.Fields(notForDev[section]), name) {
			text.WriteString(key + ": /missing/${NOT_SET}\n")
		}
	}

	_, c := devConfig(t, text.String(), nil)

	require.Equal(t, Default(), c)
}

func TestDevTakesTheFileAndFlagsButNotTheEnvironmentsOverrides(t *testing.T) {
	t.Setenv("SCHEDULER_DELIVERY", "exactly-once")
	t.Setenv("STAGE", "test")

	f, c := devConfig(t, `
x-source: &source {max_delay: 400d}
kafka: {properties_file: /missing, sasl: {password: secret}}
group.id: shop
sources: [{<<: *source, topics: ["${STAGE}-delay"]}]
targets: {max_hops: 2, state_topic: state, limits: [{topics: [mail], rate: 30/m}]}
`, map[string]string{"targets.max_hops": "3", "group.id": "flag"})

	require.Equal(t, []string{"group", "kafka.properties_file", "kafka.sasl", "targets.state_topic"}, f.LeftOut())
	want := Default()
	want.Group.ID = "flag"
	want.Sources = want.Sources[:1]
	want.Sources[0].Topics = []string{"test-delay"}
	want.Sources[0].MaxDelay = 400 * day
	want.Targets.MaxHops = 3
	want.Targets.Limits = []TargetLimit{{Topics: []string{"mail"}, Rate: 30, Per: time.Minute}}
	require.Equal(t, want, c)
}

func TestDevNamesTheLineOfAProblem(t *testing.T) {
	t.Setenv("SCHEDULER_DELIVERY", "exactly-once")
	for _, text := range []string{"delivery: sometimes", "source: []", "kafka: {broker: a}", `sources: [{topics: ["${NOT_SET}"]}]`} {
		f, err := ReadDevFile(writeFile(t, "\n"+text))
		require.NoError(t, err)
		_, err = f.Load(nil)
		require.ErrorContains(t, err, "scheduler.yaml:2", text)
	}
}

func FuzzDevReadsWhatProductionReads(f *testing.F) {
	f.Add(DefaultYAML())
	f.Add("sources:\n- topics: [a]\n  retry:\nforward.keep_scheduling_headers: true")
	f.Add("sources: [{topics: [a], ladder: [1s], business_topic: b}, ~]")
	f.Add("group: {session_timeout: 10m, rebalance_timeout: 10m}\ntransaction.interval: 10s\ndelivery: exactly-once")
	f.Fuzz(func(t *testing.T, text string) {
		var dev *Config
		file, devErr := parseDevFile("fuzz.yaml", []byte(text))
		if devErr == nil {
			dev, devErr = file.Load(nil)
		}
		production, err := build("fuzz.yaml", []byte(text), nil)
		if err != nil {
			return
		}
		require.NoError(t, devErr)
		production.Targets.StateTopic = ""
		require.Equal(t, production.Sources, dev.Sources)
		require.Equal(t, production.Targets, dev.Targets)
		require.Equal(t, production.Schedules, dev.Schedules)
		require.Equal(t, production.Forward, dev.Forward)
		require.Equal(t, production.Delivery, dev.Delivery)
	})
}
