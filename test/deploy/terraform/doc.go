// Package terraform reads the output of "scheduler topics export --format terraform" with HashiCorp's HCL library.
package terraform
