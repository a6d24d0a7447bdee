package admin

import (
	"context"
	"errors"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/service/deadletter/dlqservice"
	"delay-scheduler/service/history"
)

// WithIncidents calls use with the incident store of the DLQ service at server, or with the configured store if server is empty.
func WithIncidents(ctx context.Context, c *config.Config, server string, use func(history.Incidents) error) error {
	o := DLQOptions{Server: server}
	if server != "" {
		own, err := OwnHealth(c)
		if err != nil {
			return err
		}
		o.Token = own.Token
	} else if !dlqservice.HasStore(c) {
		return errors.New("there is no incident store here: name a running DLQ service with --server or dead_letters.server")
	}
	store, err := OpenDLQ(ctx, c, o, zap.NewNop())
	if err != nil {
		return err
	}
	err = use(store)
	return errors.Join(err, store.Close())
}
