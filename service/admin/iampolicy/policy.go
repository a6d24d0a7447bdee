// Package iampolicy renders Kafka ACLs as an IAM policy for Amazon MSK. It has no state and calls no service.
package iampolicy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"delay-scheduler/service/cluster/preflight"
)

// Cluster is the ARN of an MSK cluster.
type Cluster struct {
	account string // arn:aws:kafka:REGION:ACCOUNT
	path    string // NAME/UUID
}

var clusterARN = regexp.MustCompile(`^(arn:aws[a-z-]*:kafka:[a-z]+(?:-[a-z]+)+-[0-9]+:[0-9]{12}):cluster/([0-9A-Za-z][0-9A-Za-z_-]*/[0-9A-Za-z-]+)$`)

// ParseCluster parses a cluster's ARN. It rejects wildcards, which would extend the policy to other clusters.
func ParseCluster(arn string) (Cluster, error) {
	m := clusterARN.FindStringSubmatch(arn)
	if m == nil {
		return Cluster{}, fmt.Errorf("is %q, must be a cluster's ARN of the form arn:aws:kafka:REGION:ACCOUNT:cluster/NAME/UUID, as aws kafka list-clusters-v2 prints it", arn)
	}
	return Cluster{m[1], m[2]}, nil
}

// Policy is an identity-based IAM policy.
type Policy struct {
	Version   string
	Statement []Statement
}

// Statement is an IAM statement, which allows each of its actions on each of its resources.
type Statement struct {
	Effect   string
	Action   []string
	Resource []string
}

// actions maps a Kafka resource type and operation to IAM actions. In Kafka, Read and Write imply Describe; in IAM,
// Describe must be listed too.
var actions = map[[2]string][]string{
	{"cluster", "Describe"}:        {"DescribeCluster"},
	{"cluster", "DescribeConfigs"}: {"DescribeClusterDynamicConfiguration"},
	{"cluster", "IdempotentWrite"}: {"WriteDataIdempotently"},
	{"topic", "Create"}:            {"CreateTopic"},
	{"topic", "Describe"}:          {"DescribeTopic"},
	{"topic", "DescribeConfigs"}:   {"DescribeTopicDynamicConfiguration"},
	{"topic", "Read"}:              {"DescribeTopic", "ReadData"},
	{"topic", "Write"}:             {"DescribeTopic", "WriteData"},
	{"group", "Describe"}:          {"DescribeGroup"},
	{"group", "Read"}:              {"DescribeGroup", "AlterGroup"},
	{"transactional-id", "Write"}:  {"DescribeTransactionalId", "AlterTransactionalId"},
}

// New returns the policy that grants the rules. Resources with the same actions share a statement,
// because IAM limits a policy's size.
func New(c Cluster, rules []preflight.AccessRule) (Policy, error) {
	// All our producers are idempotent, and MSK requires WriteDataIdempotently for that in every Kafka version.
	cluster := c.arn(preflight.Resource{Type: "cluster"})
	arns := []string{cluster}
	granted := map[string][]string{cluster: {"Connect", "WriteDataIdempotently"}}
	for _, r := range rules {
		names, ok := actions[[2]string{r.Type, r.Operation}]
		if !ok {
			return Policy{}, fmt.Errorf("no IAM action is known for %s on %s %s", r.Operation, r.Type, r.Name)
		}
		arn := c.arn(r.Resource)
		if granted[arn] == nil {
			arns = append(arns, arn)
		}
		granted[arn] = append(granted[arn], names...)
	}
	p := Policy{Version: "2012-10-17"}
	for _, arn := range arns {
		names := slices.Compact(slices.Sorted(slices.Values(granted[arn])))
		for i := range names {
			names[i] = "kafka-cluster:" + names[i]
		}
		i := slices.IndexFunc(p.Statement, func(s Statement) bool { return slices.Equal(s.Action, names) })
		if i < 0 {
			i = len(p.Statement)
			p.Statement = append(p.Statement, Statement{Effect: "Allow", Action: names})
		}
		p.Statement[i].Resource = append(p.Statement[i].Resource, arn)
	}
	return p, nil
}

// literally escapes the characters in a resource name that IAM would read as a wildcard or a variable.
var literally = strings.NewReplacer("*", "${*}", "?", "${?}", "$", "${$}")

func (c Cluster) arn(r preflight.Resource) string {
	arn := c.account + ":" + r.Type + "/" + c.path
	switch {
	case r.Type == "cluster":
		return arn
	case r.Pattern == "prefixed":
		return arn + "/" + literally.Replace(r.Name) + "*"
	case r.Name == "*":
		return arn + "/*"
	}
	return arn + "/" + literally.Replace(r.Name)
}
