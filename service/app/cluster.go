package app

import (
	"context"
	"errors"

	"delay-scheduler/kafka"
	"delay-scheduler/service/cluster/setup"
)

func (a *App) client() *kafka.Client { return setup.Delivery(a.config, a.log).Client }

// inOneCluster calls run, and stops it with an error once only another cluster has answered for a minute. That stop is hurried,
// because nothing can be sent or committed.
func (a *App) inOneCluster(ctx, hurry context.Context, run func(ctx, hurry context.Context) error) error {
	client := a.client()
	ctx, cancel := client.UntilReplaced(ctx)
	defer cancel()
	hurry, cancelHurry := client.UntilReplaced(hurry)
	defer cancelHurry()
	err := run(ctx, hurry)
	if cause := context.Cause(ctx); errors.Is(cause, kafka.ErrClusterReplaced) {
		setup.ForgetClient(client) // A program that embeds the App restarts it in the same process.
		return cause
	}
	return err
}
