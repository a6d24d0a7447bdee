// Package preflight checks a configuration against facts about a cluster. Judge finds problems with
// brokers, topics, permissions and the machine. PlanTopics lists the topics that a business topic needs,
// and Access the minimal ACLs.
//
// The caller gathers the facts. Every function depends only on its arguments: none contacts a broker,
// reads a clock or the environment, or changes anything.
//
// This package is a part of the service. docs/reference/libraries.md lists the packages for applications.
package preflight
