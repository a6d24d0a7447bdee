package export

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/test/testexport"
)

const hostilePrincipal = "User:" + testexport.Hostile

func TestScriptPassesShellCheck(t *testing.T) {
	if _, err := exec.LookPath("shellcheck"); err != nil || testing.Short() {
		t.Skip("needs ShellCheck and the binary")
	}
	// These two hints say that $ and \ are plain text in single quotes, which is the intent.
	cmd := exec.Command("shellcheck", "--exclude=SC2016,SC1003", "-")
	cmd.Stdin = strings.NewReader(testexport.Run(t, "sh", hostilePrincipal))
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
}

func TestScriptCreatesExactlyTheListedTopicsAndACLs(t *testing.T) {
	b := testkafka.Start(t, testkafka.WithACLs())
	b.Grant(testkafka.Access{User: testkafka.Anonymous, Cluster: true, Operation: kadm.OpAll})
	tools := t.TempDir()
	b.Tools(tools)
	cmd := exec.Command("sh", "-c", testexport.Run(t, "sh", hostilePrincipal))
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "LC_ALL=C", "BOOTSTRAP_SERVER="+b.Addrs()[0], "PATH="+tools+string(os.PathListSeparator)+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.NoFileExists(t, filepath.Join(cmd.Dir, "x"))

	// Grant waits for its ACL, and so for all earlier ones.
	b.Grant(testkafka.Access{User: testkafka.Anonymous, Topic: "*", Operation: kadm.OpDescribe})
	admin := testkafka.Admin(t, b)
	require.ElementsMatch(t, testexport.Want(t, hostilePrincipal), append(topicsOf(t, admin), aclsOf(t, admin)...))
}

func topicsOf(t *testing.T, admin *kadm.Client) (got []string) {
	topics, err := admin.ListTopics(t.Context())
	require.NoError(t, err)
	described, err := admin.DescribeTopicConfigs(t.Context(), topics.Names()...)
	require.NoError(t, err)
	for _, topic := range described {
		configs := map[string]string{}
		for _, c := range topic.Configs {
			if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
				configs[c.Key] = c.MaybeValue()
			}
		}
		partitions := topics[topic.Name].Partitions
		got = append(got, testexport.Topic(topic.Name, len(partitions), partitions.NumReplicas(), configs))
	}
	return got
}

func aclsOf(t *testing.T, admin *kadm.Client) (got []string) {
	results, err := admin.DescribeACLs(t.Context(), kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Allow().AllowHosts("*").Operations())
	require.NoError(t, err)
	for _, result := range results {
		require.NoError(t, result.Err)
		for _, a := range result.Described {
			if a.Principal != "User:"+testkafka.Anonymous {
				got = append(got, testexport.ACL(a.Principal, a.Operation.String(), a.Pattern.String(), a.Type.String(), a.Name))
			}
		}
	}
	return got
}
