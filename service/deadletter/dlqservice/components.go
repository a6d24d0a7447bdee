package dlqservice

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/lifecycle"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/textfile"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/alert"
	"delay-scheduler/service/deadletter/api"
	"delay-scheduler/service/deadletter/dlqops"
)

// These limit the size of fetches from dead-letter topics.
const (
	maxFetchBytes     = 4 << 20
	maxPartitionBytes = 512 << 10
)

// components holds the parts of the DLQ service. They are built anew each time the service starts.
type components struct {
	registry *prometheus.Registry
	reader   *deadletter.Reader
	assigner *assigner
	closers  lifecycle.Closers
	api      *api.Server
	backend  *Backend
	backlog  *backlogCounter
	ingest   *ingestCheck
}

// newComponents opens the store and builds the other parts of the DLQ service. No broker has to be reachable yet.
func newComponents(ctx context.Context, c *config.Config, verify func(*http.Request) bool, retries deadletter.RetrySearch, log *zap.Logger) (p *components, err error) {
	p = &components{registry: prometheus.NewRegistry()}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.closers.Close(context.WithoutCancel(ctx), log))
			p = nil
		}
	}()
	incidents, ops, err := openOperations(ctx, c, false, nil, retries, log)
	if err != nil {
		return p, err
	}
	p.closers.Add("incident store", func(context.Context) error { return ops.Close() })
	leftOut, err := incidents.LeftOut(ctx)
	if err != nil {
		return p, err
	}
	if len(leftOut) > 0 {
		log.Warn("dead-letter topics that belong to no source are no longer read, shown or alerted on: "+
			"if they are yours, list all your dead-letter topics in dead_letters.topics", zap.Strings("topics", leftOut))
	}
	storeID, err := incidents.ID(ctx)
	if err != nil {
		return p, err
	}
	cluster := setup.Delivery(c, log)
	clients, err := newClients(fetch.Options{Options: cluster, MaxBytes: maxFetchBytes, PartitionBytes: maxPartitionBytes, BufferBytes: setup.FetchResponses * maxFetchBytes}, log)
	if err != nil {
		return p, err
	}
	p.closers.AddFunc("DLQ clients", clients.close)
	alerter, err := newAlerter(c, log, p.registry)
	if err != nil {
		return p, err
	}
	p.closers.Add("alerts", func(ctx context.Context) error { alerter.Close(ctx); return nil })
	history := &deadLetterHistory{admin: clients.admin, config: c, store: incidents}
	p.reader, err = deadletter.NewReader(deadletter.ReaderOptions{
		Cluster: clusterID(clients.admin), Retention: c.DeadLetters.Retention, Mask: c.DeadLetters.Mask,
		Gauges: incidents, History: history.end,
	}, clients.fetcher, incidents, alerter.Notify, log, p.registry)
	if err != nil {
		return p, err
	}
	p.closers.AddFunc("DLQ reader", p.reader.Stop)
	p.backlog = startBacklogCounter(incidents)
	p.closers.AddFunc("count of open dead letters", p.backlog.stop)
	p.ingest = startIngestCheck(ops, p.troubles)
	p.closers.AddFunc("ingest check", p.ingest.stop)
	p.backend = &Backend{Operations: dlqops.New(ops, log), Browser: ops, Drafter: ops, StoreID: storeID}
	p.api = api.New(p.backend.Operations, api.Options{Admits: verify, Encode: safejson.Encode, Ingest: p.ingest.status, StoreID: storeID}, log)
	p.closers.Add("replays", p.api.Close)
	p.assigner = &assigner{config: c, admin: clients.admin, reader: p.reader, store: incidents, history: history, log: log.Named("deadletter")}
	if sqlitePath(c) != "" {
		return p, nil
	}
	p.assigner.group, err = group.New(group.Options{
		// Join without a static instance id. A rebalance is cheap here, because the incident store keeps the read offsets.
		Options: cluster, ID: setup.DLQGroup(c),
		SessionTimeout: c.Group.SessionTimeout, RebalanceTimeout: c.Group.RebalanceTimeout,
		RebalanceDrain: c.Group.RebalanceDrain, Match: c.IsDeadLetter, Topics: setup.DeadLetterNames(c),
	}, p.reader, log.Named("deadletter"), nil)
	return p, err
}

// troubles lists the failures that keep dead letters from being read into the store.
func (p *components) troubles() []kafkaio.Trouble {
	all := p.reader.Degradations()
	if st := p.assigner.Status(); !st.Joined && !st.Idle && st.LastError != "" {
		all = append(all, kafkaio.Trouble{Reason: deadletter.DegradedUnread, Subject: "group " + setup.DLQGroup(p.assigner.config), Detail: st.LastError})
	}
	return all
}

// ready reports whether dead letters can be read into the store, and if not, why. The service also counts as ready
// while no dead-letter topic exists.
func (p *components) ready() (bool, string) {
	for _, t := range p.reader.Degradations() {
		if t.Reason == deadletter.DegradedStore {
			return false, t.Detail
		}
	}
	st := p.assigner.Status()
	switch {
	case st.Joined, st.Idle, st.LastError == "" && !st.Since.IsZero() && time.Since(st.Since) < lifecycle.RejoinGrace:
		return true, ""
	case st.LastError != "":
		return false, "no dead-letter partitions are assigned: " + st.LastError
	case st.Since.IsZero():
		return false, starting
	}
	return false, "waiting for the assignment of dead-letter partitions"
}

// clusterID returns a function that looks up the cluster's id and caches the first success.
func clusterID(admin *kafkaadmin.Admin) func(ctx context.Context) (string, error) {
	var mu sync.Mutex // guards the variables below; held during the lookup, so that only one runs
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

func newAlerter(c *config.Config, log *zap.Logger, reg prometheus.Registerer) (*alert.Alerter, error) {
	a := &c.DeadLetters.Alerts
	o := alert.Options{Source: c.Group.ID, Format: a.Format, Rate: a.Rate, Repeat: a.Repeat}
	var err error
	if o.URL, err = setup.Secret("dead_letters.alerts.webhook", a.Webhook, a.WebhookFile, log); err != nil {
		return nil, err
	}
	if o.Secret, err = setup.Secret("dead_letters.alerts.secret", a.Secret, a.SecretFile, log); err != nil {
		return nil, err
	}
	if o.RoutingKey, err = setup.Secret("dead_letters.alerts.routing_key", a.RoutingKey, a.RoutingKeyFile, log); err != nil {
		return nil, err
	}
	if a.TemplateFile != "" {
		text, err := textfile.Read(a.TemplateFile)
		if err != nil {
			return nil, fmt.Errorf("dead_letters.alerts.template_file: %w", err)
		}
		o.Template = string(text)
	}
	return alert.New(o, log, reg)
}
