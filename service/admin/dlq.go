package admin

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/api"
	"delay-scheduler/service/deadletter/dlqservice"
	"delay-scheduler/service/pending"
)

// DLQOptions select where OpenDLQ reads dead letters from. The default is the configured incident store.
type DLQOptions struct {
	Scan   bool   // read the topics directly
	Server string // query a DLQ service, such as http://10.0.0.7:8080
	Token  string // the bearer token of Server
	// Progress is called while the dead-letter topics are scanned, or read for a filter by content. It may be nil.
	Progress func(deadletter.ScanStatus)
}

// OpenDLQ gives a dlq command access to dead letters: through the incident store, by scanning the dead-letter
// topics, or through a remote DLQ service. It returns ErrAddress if o.Server is not a URL.
func OpenDLQ(ctx context.Context, c *config.Config, o DLQOptions, log *zap.Logger) (deadletter.Operations, error) {
	switch {
	case o.Server != "":
		return serverOperations(c, o)
	case o.Scan:
		return dlqservice.OpenScan(c, o.Progress, log)
	}
	return dlqservice.OpenStore(ctx, c, o.Progress, retrySearch(c), log)
}

// retrySearch connects only when it is called, because most commands do not read the retry topics.
func retrySearch(c *config.Config) deadletter.RetrySearch {
	return func(ctx context.Context, since time.Time) (deadletter.WaitingRetries, error) {
		service, err := pending.New(c, pending.Options{})
		if err != nil {
			return deadletter.WaitingRetries{}, err
		}
		defer service.Close()
		return service.ReplayedRetries(ctx, since)
	}
}

func serverOperations(c *config.Config, o DLQOptions) (deadletter.Operations, error) {
	// If the local configuration has http.tls.cert_file, trust a DLQ service with that certificate, whoever issued it.
	tlsConfig, err := HealthQuery{CertFile: c.HTTP.TLS.CertFile}.tlsConfig()
	if err != nil {
		return nil, err
	}
	ops, err := api.NewClient(o.Server, api.ClientOptions{Token: o.Token, TLS: tlsConfig})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrAddress, err)
	}
	return ops, nil
}
