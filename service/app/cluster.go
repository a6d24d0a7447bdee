package app

import (
	"context"
	"errors"
	"time"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/service/cluster/setup"
)

func (a *App) client() *connection.Client { return setup.Delivery(a.config, a.log).Client }

// inOneCluster calls run, and stops it with an error once only another cluster has answered for a minute. That stop is hurried,
// because nothing can be sent or committed.
func (a *App) inOneCluster(ctx, hurry context.Context, run func(ctx, hurry context.Context) error) error {
	client := a.client()
	ctx, cancel := client.UntilReplaced(ctx)
	defer cancel()
	hurry, cancelHurry := client.UntilReplaced(hurry)
	defer cancelHurry()
	err := run(ctx, hurry)
	if cause := context.Cause(ctx); errors.Is(cause, connection.ErrClusterReplaced) {
		setup.ForgetClient(client) // A program that embeds the App restarts it in the same process.
		return cause
	}
	return err
}

func (a *App) otherClusters() []kafkaio.Trouble { return a.client().OtherClusters(time.Now()) }
