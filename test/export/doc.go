// Package export gives the output of "scheduler topics export" to Kafka's tools, ShellCheck and Strimzi's API classes.
// Terraform is in test/deploy/terraform, and test/tutorial shows that the ACLs suffice.
package export
