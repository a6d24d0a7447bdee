package terraform

import (
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/stretchr/testify/require"

	"delay-scheduler/test/testexport"
)

type module struct {
	Terraform struct {
		Providers struct {
			Kafka map[string]string `hcl:"kafka"`
		} `hcl:"required_providers,block"`
	} `hcl:"terraform,block"`
	Resources []struct {
		Type string   `hcl:"type,label"`
		Name string   `hcl:"name,label"`
		Body hcl.Body `hcl:",remain"`
	} `hcl:"resource,block"`
}

// topic and acl have the arguments of the resources of Mongey/kafka 0.13. The provider itself does not run here.
type topic struct {
	Name        string            `hcl:"name"`
	Partitions  int               `hcl:"partitions"`
	Replication int               `hcl:"replication_factor"`
	Config      map[string]string `hcl:"config"`
	Lifecycle   struct {
		PreventDestroy bool `hcl:"prevent_destroy"`
	} `hcl:"lifecycle,block"`
}

type acl struct {
	Principal  string `hcl:"acl_principal"`
	Host       string `hcl:"acl_host"`
	Operation  string `hcl:"acl_operation"`
	Permission string `hcl:"acl_permission_type"`
	Type       string `hcl:"resource_type"`
	Name       string `hcl:"resource_name"`
	Pattern    string `hcl:"resource_pattern_type_filter"`
}

func TestModuleHasExactlyTheListedTopicsAndACLs(t *testing.T) {
	const principal = "User:" + testexport.Hostile
	similar := []string{"--topic=--help_.", "--dlq-principal=User:a.b", "--operator-principal=User:a_b"}
	text := testexport.Run(t, "terraform", principal, similar...)
	require.Equal(t, string(hclwrite.Format([]byte(text))), text)
	file, problems := hclsyntax.ParseConfig([]byte(text), "main.tf", hcl.InitialPos)
	require.Empty(t, problems)
	var m module
	require.Empty(t, gohcl.DecodeBody(file.Body, nil, &m))
	require.Equal(t, "Mongey/kafka", m.Terraform.Providers.Kafka["source"])

	readers := map[string]func(*testing.T, hcl.Body) string{"kafka_topic": readTopic, "kafka_acl": readACL}
	var got, names []string
	for _, r := range m.Resources {
		require.True(t, hclsyntax.ValidIdentifier(r.Name), r.Name)
		require.NotContains(t, names, r.Name)
		require.Contains(t, readers, r.Type)
		names = append(names, r.Name)
		got = append(got, readers[r.Type](t, r.Body))
	}
	require.ElementsMatch(t, testexport.Want(t, principal, similar...), got)
}

func readTopic(t *testing.T, body hcl.Body) string {
	var r topic
	require.Empty(t, gohcl.DecodeBody(body, nil, &r))
	require.True(t, r.Lifecycle.PreventDestroy)
	return testexport.Topic(r.Name, r.Partitions, r.Replication, r.Config)
}

func readACL(t *testing.T, body hcl.Body) string {
	var r acl
	require.Empty(t, gohcl.DecodeBody(body, nil, &r))
	require.Equal(t, "*", r.Host)
	require.Equal(t, "Allow", r.Permission)
	require.Contains(t, []string{"Read", "Write", "Describe", "DescribeConfigs", "IdempotentWrite"}, r.Operation)
	require.Contains(t, []string{"Topic", "Group", "Cluster", "TransactionalID"}, r.Type)
	require.Contains(t, []string{"Literal", "Prefixed"}, r.Pattern)
	return testexport.ACL(r.Principal, r.Operation, r.Pattern, r.Type, r.Name)
}
