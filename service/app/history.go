package app

import (
	"context"
	"errors"

	"delay-scheduler/service/admin"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/history"
)

// historyLookups connects the history of a key to this process's incident store and its view of the group.
func (a *App) historyLookups() history.Lookups {
	return history.Lookups{
		Store: a.withIncidents,
		Group: func(ctx context.Context) *status.View {
			view, _ := a.groupView(ctx)
			return view
		},
	}
}

func (a *App) withIncidents(ctx context.Context, use func(history.Incidents) error) error {
	if a.dlqOnly || a.config.DeadLetters.Enabled {
		backend, err := a.dlq.Backend()
		if err != nil {
			return err
		}
		return use(backend)
	}
	if server := a.config.DeadLetters.Server; server != "" {
		return admin.WithIncidents(ctx, a.config, server, use)
	}
	return errors.New("this process does not run the DLQ service: ask one that does, or set dead_letters.server")
}
