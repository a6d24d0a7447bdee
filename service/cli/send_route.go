package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cluster/placement"
)

// partitionerFlag is the value of "scheduler send --partitioner".
type partitionerFlag string

func (f *partitionerFlag) add(c *cobra.Command) {
	c.Flags().StringVar((*string)(f), "partitioner", "",
		"write to the key's partition by murmur2 (Java), crc32 (librdkafka) or fnv1a (sarama), without searching for a named record")
	command.Choices(c, "partitioner", placement.Partitioners()...)
}

func (f *partitionerFlag) check(c *cobra.Command) error {
	if known := placement.Partitioners(); c.Flags().Changed("partitioner") && !slices.Contains(known, string(*f)) {
		return fmt.Errorf("--partitioner is %q, must be one of %s", *f, strings.Join(known, ", "))
	}
	return nil
}
