package app

import (
	"context"
	"fmt"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/deadletter"
	"delay-scheduler/deadletter/api"
	"delay-scheduler/internal/dlqservice"
)

// DeskOptions say where dead letters are looked up: in the configured store, unless one of
// the others is set.
type DeskOptions struct {
	Scan   bool   // in the topics themselves
	Server string // by the process that serves HTTP here, such as http://10.0.0.7:8080
	Token  string // that it asks for
	// Progress hears how far topics are read. Nil: nobody.
	Progress func(deadletter.Progress)
}

// OpenDesk gives the desk to a command. ErrAddress: the server's is none.
func OpenDesk(ctx context.Context, c *config.Config, o DeskOptions, log *zap.Logger) (deadletter.Desk, error) {
	switch {
	case o.Server != "":
		return serverDesk(c, o)
	case o.Scan:
		return dlqservice.OpenScan(c, o.Progress, log)
	}
	return dlqservice.OpenStore(ctx, c, log)
}

func serverDesk(c *config.Config, o DeskOptions) (deadletter.Desk, error) {
	// Whoever has the server's configuration has its certificate, whatever signed that.
	encrypt, err := HealthQuery{CertFile: c.HTTP.TLS.CertFile}.encryption()
	if err != nil {
		return nil, err
	}
	desk, err := api.NewClient(o.Server, api.ClientOptions{Token: o.Token, TLS: encrypt})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrAddress, err)
	}
	return desk, nil
}
