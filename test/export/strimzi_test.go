package export

import (
	"cmp"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/test/testexport"
)

// strimziVersion has both v1 and v1beta2 of the API.
const strimziVersion = "0.49.1"

type strimziResource struct {
	Kind     string
	Metadata struct {
		Name   string
		Labels map[string]string
	}
	Spec struct {
		TopicName            string
		Partitions, Replicas int
		Config               map[string]string
		Authentication       struct{ Type string }
		Authorization        struct {
			ACLs []struct {
				Resource   struct{ Type, Name, PatternType string }
				Operations []string
			}
		}
	}
}

func TestStrimziReadsExactlyTheListedTopicsAndACLs(t *testing.T) {
	testkafka.NeedLaunch(t) // for Java and Maven
	flags := []string{"--app-principal=User:1e3", "--set=kafka.sasl.mechanism=scram-sha-512", "--set=kafka.sasl.username=u", "--set=kafka.sasl.password=p"}
	prefixes := map[string]string{"tls": "User:CN=", "scram-sha-512": "User:"}
	var got []string
	for _, r := range readWithStrimzi(t, testexport.Run(t, "strimzi", "User:CN=null", append(flags, "--strimzi-cluster=true")...)) {
		require.Equal(t, map[string]string{"strimzi.io/cluster": "true"}, r.Metadata.Labels)
		if r.Kind == "KafkaTopic" {
			got = append(got, testexport.Topic(r.Spec.TopicName, r.Spec.Partitions, r.Spec.Replicas, r.Spec.Config))
		}
		for _, a := range r.Spec.Authorization.ACLs {
			got = append(got, testexport.ACL(prefixes[r.Spec.Authentication.Type]+r.Metadata.Name, strings.Join(a.Operations, ","),
				cmp.Or(a.Resource.PatternType, "literal"), a.Resource.Type, cmp.Or(a.Resource.Name, "kafka-cluster")))
		}
	}
	require.ElementsMatch(t, testexport.Want(t, "User:CN=null", flags...), got)
}

func readWithStrimzi(t *testing.T, yaml string) (resources []strimziResource) {
	cache, err := os.UserCacheDir()
	require.NoError(t, err)
	dir := filepath.Join(cache, "delay-scheduler", "clients", "strimzi-"+strimziVersion)
	out, err := exec.Command("../clients/jars.sh", dir, "io.strimzi:api:"+strimziVersion).CombinedOutput()
	require.NoError(t, err, "%s", out)
	cmd := exec.Command("java", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(dir, "libs", "*"), "testdata/ReadResources.java")
	cmd.Stdin = strings.NewReader(yaml)
	var problems strings.Builder
	cmd.Stderr = &problems
	out, err = cmd.Output()
	require.NoError(t, err, problems.String())
	require.NoError(t, json.Unmarshal(out, &resources))
	return resources
}
