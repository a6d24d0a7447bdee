// Package kafkaadmin inspects a cluster, and manages its topics, groups and offsets.
package kafkaadmin
