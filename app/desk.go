package app

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/deadletter"
	"delay-scheduler/deadletter/api"
	"delay-scheduler/kafka"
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
		return scanDesk(c, o, log)
	}
	url, isFile, err := storeURL(c)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(url); isFile && errors.Is(err, os.ErrNotExist) {
		if whole, err := filepath.Abs(url); err == nil {
			url = whole // Often it is the wrong directory.
		}
		return nil, fmt.Errorf("there is no incident store at %s (dead_letters.data_dir): create it with scheduler dlq run, or read the topics directly with --scan", url)
	}
	s, err := openStore(ctx, c, log)
	if err != nil {
		return nil, err
	}
	desk, err := storeDesk(c, s, true, log)
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return desk, nil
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

// storeDesk is a store with the cluster behind it. It closes the store. Only who is at this
// machine may run commands on it.
func storeDesk(c *config.Config, s deadletter.Store, here bool, log *zap.Logger) (deadletter.Desk, error) {
	cluster, err := replayCluster(c, replayGroup(c), log)
	if err != nil {
		return nil, err
	}
	return deadletter.NewDesk(deskSettings(c, here), s, cluster, log), nil
}

func deskSettings(c *config.Config, here bool) deadletter.DeskOptions {
	return deadletter.DeskOptions{
		ReplayerOptions: deadletter.ReplayerOptions{Limit: int32(c.DeadLetters.ReplayLimit), Prechecks: here},
		Places: deadletter.Places{
			IsDeadLetter: c.IsDeadLetter,
			IsSource: func(topic string) bool {
				_, ok := c.SourceFor(topic)
				return ok
			},
		},
		Mask: c.DeadLetters.Mask,
	}
}

// topicsDesk is a desk that reads topics through parts of its own.
type topicsDesk struct {
	deadletter.Desk
	fetcher *kafka.Fetcher
	admin   *kafka.Admin
}

// Close implements deadletter.Desk.
func (d *topicsDesk) Close() error {
	err := d.Desk.Close()
	d.fetcher.Close()
	d.admin.Close()
	return err
}

func scanDesk(c *config.Config, o DeskOptions, log *zap.Logger) (deadletter.Desk, error) {
	// Replays without a store have marks of their own: they know nothing of the others.
	way, err := replayCluster(c, replayGroup(c)+".scan", log)
	if err != nil {
		return nil, err
	}
	cluster := clusterOptions(c)
	cluster.Security = clusterSecurity(c, log)
	admin, err := kafka.NewAdmin(cluster)
	if err != nil {
		way.Close()
		return nil, err
	}
	fetcher, err := kafka.NewFetcher(kafka.FetchOptions{Options: cluster}, log, nil)
	if err != nil {
		way.Close()
		admin.Close()
		return nil, err
	}
	scanner := deadletter.NewScanner(deadletter.ScanOptions{
		Topics: c.DeadLetters.Topics, Mask: c.DeadLetters.Mask, Progress: o.Progress,
	}, fetcher, deadChart{admin})
	return &topicsDesk{Desk: deadletter.NewScanDesk(deskSettings(c, true), scanner, way, log), fetcher: fetcher, admin: admin}, nil
}
