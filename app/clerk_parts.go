package app

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/credential"
	"delay-scheduler/deadletter"
	"delay-scheduler/deadletter/alert"
	"delay-scheduler/deadletter/api"
	"delay-scheduler/deadletter/store"
	"delay-scheduler/kafka"
)

// How much of dead letters is fetched at a time. Every partition may have its part in
// memory while the store is away.
const (
	deskResponse  = 4 << 20
	deskPartition = 512 << 10
)

// deskGroup is the group that shares out dead-letter topics.
func deskGroup(c *config.Config) string { return c.Group.ID + ".dead-letters" }

// deskParts are what looks after dead letters, wired together.
type deskParts struct {
	registry *prometheus.Registry
	store    *store.Store
	admin    *kafka.Admin
	fetcher  *kafka.Fetcher
	alerter  *alert.Alerter
	reader   *deadletter.Reader
	group    *assigner
	desk     deadletter.Desk // closes the store
	api      *api.Server
}

// newDeskParts opens the store, and makes and wires all else, which needs no broker to
// answer yet.
func newDeskParts(ctx context.Context, c *config.Config, g *guard, log *zap.Logger) (p *deskParts, err error) {
	p = &deskParts{registry: prometheus.NewRegistry()}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.closing().run(context.WithoutCancel(ctx), log))
			p = nil
		}
	}()
	if p.store, err = openStore(ctx, c, log); err != nil {
		return p, err
	}
	if p.desk, err = storeDesk(c, p.store, false, log); err != nil {
		return p, err
	}
	p.api = api.New(p.desk, api.Options{Admits: g.proof(), Encode: EncodeJSON}, log)
	if p.alerter, err = newAlerter(c, log, p.registry); err != nil {
		return p, err
	}
	cluster := clusterOptions(c)
	cluster.Security = clusterSecurity(c, log)
	if p.admin, err = kafka.NewAdmin(cluster); err != nil {
		return p, err
	}
	// The metrics of these parts are those of the scheduler, whose panels would count us in.
	if p.fetcher, err = kafka.NewFetcher(kafka.FetchOptions{Options: cluster, MaxBytes: deskResponse, PartitionBytes: deskPartition}, log, nil); err != nil {
		return p, err
	}
	history := &deadLetterHistory{admin: p.admin, match: c.IsDeadLetter}
	p.reader, err = deadletter.NewReader(deadletter.ReaderOptions{
		Cluster: clusterID(p.admin), Retention: c.DeadLetters.Retention, Mask: c.DeadLetters.Mask,
		Desk: p.store, History: history.end,
	}, p.fetcher, p.store, p.alerter.Notify, log, p.registry)
	if err != nil {
		return p, err
	}
	p.group = &assigner{config: c, admin: p.admin, reader: p.reader, store: p.store, history: history, log: log.Named("deadletter")}
	if _, isFile, err := storeURL(c); isFile || err != nil {
		return p, err
	}
	p.group.group, err = kafka.NewGroup(kafka.GroupOptions{
		// A dynamic member: positions are in the store, so a rebalance costs nothing.
		Options: cluster, ID: deskGroup(c),
		SessionTimeout: c.Group.SessionTimeout, RebalanceTimeout: c.Group.RebalanceTimeout,
		RebalanceDrain: c.Group.RebalanceDrain, Match: c.IsDeadLetter,
	}, p.reader, log.Named("deadletter"), nil)
	return p, err
}

// closing is the end of the stop, after the group was left.
func (p *deskParts) closing() steps {
	var s steps
	add := func(name string, there bool, stop func(ctx context.Context) error) {
		if there {
			s = append(s, step{name, stop})
		}
	}
	add("replays", p.api != nil, func(ctx context.Context) error { return p.api.Close(ctx) })
	add("reader of dead letters", p.reader != nil, func(context.Context) error { p.reader.Stop(); return nil })
	add("alerts", p.alerter != nil, func(ctx context.Context) error { p.alerter.Close(ctx); return nil })
	add("fetcher of dead letters", p.fetcher != nil, func(context.Context) error { p.fetcher.Close(); return nil })
	add("admin of dead letters", p.admin != nil, func(context.Context) error { p.admin.Close(); return nil })
	add("desk", p.desk != nil, func(context.Context) error { return p.desk.Close() })
	add("incident store", p.desk == nil && p.store != nil, func(context.Context) error { return p.store.Close() })
	return s
}

// member says whether dead letters can be read. Where no topic is there for them, none has
// died.
func (p *deskParts) member() (bool, string) {
	for _, t := range p.reader.Troubles() {
		if t.Reason == deadletter.TroubleStore {
			return false, t.Detail
		}
	}
	st := p.group.Status()
	switch {
	case st.Joined, st.Idle, st.LastError == "" && !st.Since.IsZero() && time.Since(st.Since) < rejoinGrace:
		return true, ""
	case st.LastError != "":
		return false, "no dead-letter partitions are assigned: " + st.LastError
	}
	return false, "waiting for the assignment of dead-letter partitions"
}

// clusterID asks for the cluster's id until it is known.
func clusterID(admin *kafka.Admin) func(ctx context.Context) (string, error) {
	var mu sync.Mutex // guards what follows, and makes one ask while the others wait
	var known bool
	var id string
	return func(ctx context.Context) (string, error) {
		mu.Lock()
		defer mu.Unlock()
		if known {
			return id, nil
		}
		var err error
		if id, err = admin.ClusterID(ctx); err != nil {
			return "", err
		}
		known = true
		return id, nil
	}
}

// storeFile is the SQLite file in dead_letters.data_dir.
const storeFile = "dead-letters.db"

// storeURL is where the configured store is: a URL, or the path of a file.
func storeURL(c *config.Config) (url string, isFile bool, err error) {
	d := &c.DeadLetters
	switch {
	case d.StoreFile != "":
		held, err := credential.OpenSecret(d.StoreFile, nil)
		if err != nil {
			return "", false, fmt.Errorf("dead_letters.store_file: %w", err)
		}
		return held.Now(), false, nil
	case d.Store != "":
		return d.Store.Reveal(), false, nil
	}
	return filepath.Join(d.DataDir, storeFile), true, nil
}

func openStore(ctx context.Context, c *config.Config, log *zap.Logger) (*store.Store, error) {
	url, isFile, err := storeURL(c)
	if err != nil {
		return nil, err
	}
	if isFile {
		if err := os.MkdirAll(c.DeadLetters.DataDir, 0o700); err != nil {
			return nil, fmt.Errorf("create the directory of the incident store (dead_letters.data_dir): %w", err)
		}
	}
	return store.Open(ctx, store.Options{URL: url}, log)
}

// newAlerter tells of groups by what the configuration names.
func newAlerter(c *config.Config, log *zap.Logger, reg prometheus.Registerer) (*alert.Alerter, error) {
	a := &c.DeadLetters.Alerts
	o := alert.Options{Source: c.Group.ID, Rate: a.Rate, Repeat: a.Repeat}
	var err error
	if o.URL, err = renewed("dead_letters.alerts.webhook", a.Webhook, a.WebhookFile, log); err != nil {
		return nil, err
	}
	if o.Secret, err = renewed("dead_letters.alerts.secret", a.Secret, a.SecretFile, log); err != nil {
		return nil, err
	}
	if a.TemplateFile != "" {
		text, err := os.ReadFile(a.TemplateFile)
		if err != nil {
			return nil, fmt.Errorf("dead_letters.alerts.template_file: %w", err)
		}
		o.Template = string(text)
	}
	return alert.New(o, log, reg)
}

// renewed gives a secret as it is now, in its file if it has one; nil if there is none.
func renewed(key string, secret config.Secret, file string, log *zap.Logger) (func() string, error) {
	switch {
	case file != "":
		held, err := credential.OpenSecret(file, reloaded(log, key+"_file"))
		if err != nil {
			return nil, fmt.Errorf("%s_file: %w", key, err)
		}
		return held.Now, nil
	case secret != "":
		return secret.Reveal, nil
	}
	return nil, nil
}
