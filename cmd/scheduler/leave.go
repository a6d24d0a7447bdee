package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"delay-scheduler/app"
)

func newLeave() *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use:   "leave",
		Short: "Remove a permanently stopped static member from the group",
		Long: `Remove the member with this group.instance_id from the consumer group. A stopped static member
keeps its partitions for group.session_timeout, so that a restart gets them back. If it will not
restart, remove it to reassign them immediately.

A member that is still running exits with an error when it is removed.`,
		Example: `  scheduler leave -c scheduler.yaml --instance-id delay-scheduler-2
  scheduler leave --brokers kafka-1:9092 --group orders-scheduler --instance-id pod-7 --yes`,
		Args: usageArgs(cobra.NoArgs),
	}
	s := clusterFlags(c, [3]string{"group", "group.id", "consumer group"}, [3]string{"instance-id", "group.instance_id", "instance ID of the member to remove"})
	c.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	c.RunE = func(c *cobra.Command, _ []string) error {
		loaded, err := s.load()
		if err != nil {
			return err
		}
		instance := loaded.Group.InstanceID
		if instance == "" {
			return usageError{errors.New("no member to remove: pass --instance-id or set group.instance_id")}
		}
		if !yes {
			if err := confirm(c, fmt.Sprintf("Remove member %s from group %s?", instance, loaded.Group.ID)); err != nil {
				return err
			}
		}
		ctx, _, release := signals(c.Context())
		defer release()
		if err := app.Leave(ctx, loaded, instance); err != nil {
			return err
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "member %s is removed from group %s\n", instance, loaded.Group.ID)
		return err
	}
	return c
}
