package deadletter

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter/internal/edit"
	"delay-scheduler/service/deadletter/internal/refetch"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/mask"
	"delay-scheduler/service/recordview/schemaregistry"
)

// Options configure NewOperations and NewScanOperations.
type Options struct {
	ReplayerOptions
	Places
	// Mask lists the patterns of header and field names whose values are hidden in output.
	Mask []string
	// Schemas, if not nil, decodes keys and values for display, search and edits.
	Schemas *schemaregistry.Client
	// MaxCandidates is the most dead letters that one call on a store may read for a filter by content. Zero means no limit.
	MaxCandidates int64
	// Progress, if not nil, is called while such a call reads them.
	Progress func(ScanStatus)
	// FindRetries serves Operations.Retries. It may be nil.
	FindRetries RetrySearch
}

// storeOperations implements Operations on an incident store. It uses Kafka only for payloads, replays and
// checks of topics.
type storeOperations struct {
	Querier
	Browser
	store    Store
	cluster  Cluster
	replayer *Replayer
	opts     Options
	mask     *mask.Mask
}

// NewOperations returns Operations on an incident store. Closing them closes the store and the cluster.
func NewOperations(o Options, s Store, c Cluster, log *zap.Logger) StoreOperations {
	o.ReplayerOptions = o.withDefaults()
	d := &storeOperations{Querier: s, Browser: s, store: s, cluster: c, replayer: NewReplayer(o.ReplayerOptions, s, c, log), opts: o, mask: mask.New(o.Mask)}
	d.replayer.editor = edit.Editor{Mask: d.mask, Schemas: o.Schemas}
	return d
}

func (d *storeOperations) viewer() recordview.Viewer {
	return recordview.Viewer{Mask: d.mask, Schemas: d.opts.Schemas}
}

// maskTimeout limits how long Get waits for a record. A page must still be shown while the brokers are down.
const maskTimeout = 2 * time.Second

// Get implements Querier. The incident may have been stored before the mask was configured, and its error may quote a masked
// value without its name. Only the record shows that, so Get reads it if it can.
func (d *storeOperations) Get(ctx context.Context, p delay.Position) (Incident, error) {
	i, err := d.stored(ctx, p)
	if err != nil || d.mask == nil || d.cluster.Topics == nil {
		return i, err
	}
	ctx, cancel := context.WithTimeout(ctx, maskTimeout)
	defer cancel()
	_ = d.ShowEach(ctx, []Incident{i}, func(shown DetailView) error { // After a failure, the stored error stays.
		i.Class = shown.Incident.Class
		i.Message = shown.Incident.Message
		i.Detail = shown.Incident.Detail
		return nil
	})
	return i, nil
}

// stored returns an incident, masked as far as that is possible without its record.
func (d *storeOperations) stored(ctx context.Context, p delay.Position) (Incident, error) {
	i, err := d.store.Get(ctx, p)
	maskStored(d.mask, &i)
	decodeKey(ctx, d.viewer(), &i)
	return i, err
}

// List implements Querier.
func (d *storeOperations) List(ctx context.Context, f Filter, o Order) (Listing, error) {
	l, err := d.list(ctx, f, o)
	for n := range l.Incidents {
		maskStored(d.mask, &l.Incidents[n])
		decodeKey(ctx, d.viewer(), &l.Incidents[n])
	}
	return l, err
}

// Groups implements Querier.
func (d *storeOperations) Groups(ctx context.Context, f Filter, states []GroupState) ([]Group, error) {
	if f.HasContent() {
		return nil, errContentGroups
	}
	groups, err := d.store.Groups(ctx, f, states)
	for n := range groups {
		maskGroup(d.mask, &groups[n])
	}
	return groups, err
}

// Count implements Querier.
func (d *storeOperations) Count(ctx context.Context, f Filter) (int64, error) {
	if _, err := d.matchContent(ctx, &f); err != nil {
		return 0, err
	}
	return d.store.Count(ctx, f)
}

// Stats implements Querier.
func (d *storeOperations) Stats(ctx context.Context, f Filter) (Stats, error) {
	content, err := d.matchContent(ctx, &f)
	if err != nil {
		return Stats{}, err
	}
	s, err := d.store.Stats(ctx, f)
	s.Unreadable = content.unreadable
	s.Miss = content.miss
	if classes := maskClasses(d.mask, s.Classes); !slices.Equal(classes, s.Classes) {
		s.Classes = classes
		s.Judge() // The advice names classes.
	}
	return s, err
}

// Plan implements Operations.
func (d *storeOperations) Plan(ctx context.Context, r Request) (Plan, error) {
	p, err := d.plan(ctx, &r)
	if err == nil {
		err = d.replayer.retry(ctx, isStatementTimeout, func(ctx context.Context) error { return d.review(ctx, r, &p) })
	}
	return p, err
}

// plan computes the dry run of a replay. It also sets r.Filter.Matches, and replaces r.Edit with its stored form, r.Sealed.
func (d *storeOperations) plan(ctx context.Context, r *Request) (Plan, error) {
	content, err := d.matchContent(ctx, &r.Filter)
	if err != nil {
		return Plan{}, err
	}
	if err := d.selectStale(ctx, r); err != nil {
		return Plan{}, err
	}
	original := *r
	p, err := retryTimeouts(ctx, d.replayer, func() (Plan, error) {
		*r = original // A failed attempt may have removed the edit.
		return d.planOnce(ctx, r)
	})
	p.Unreadable = content.unreadable
	p.Warnings = withUnreadable(p.Warnings, content.unreadable)
	if content.miss != "" {
		p.Warnings = append(p.Warnings, content.miss)
	}
	return p, err
}

func (d *storeOperations) planOnce(ctx context.Context, r *Request) (Plan, error) {
	differences, err := d.sealEdit(ctx, r)
	if err != nil {
		return Plan{}, err
	}
	bundles, err := d.store.Bundles(ctx, *r, d.opts.Limit)
	if err != nil {
		return Plan{}, fmt.Errorf("plan a replay: %w", err)
	}
	if err := d.checkTopics(ctx, &r.Filter, planOf(d.opts.Layouts, *r, bundles).Total == 0); err != nil {
		return Plan{}, err
	}
	p, err := d.planKept(ctx, r, bundles)
	p.Classes = maskClasses(d.mask, p.Classes)
	p.Differences = differences
	return p, err
}

// Replay implements Operations.
func (d *storeOperations) Replay(ctx context.Context, r Request, watch func(Replay)) (Replay, error) {
	p, err := d.plan(ctx, &r)
	if err == nil {
		err = problemsError(p.Problems)
	}
	if err != nil {
		return Replay{}, err
	}
	if r.Max == 0 {
		r.Deleted = nil // They take no other record's place, so let the replay note on each that it is lost.
	}
	if err := d.fillLimit(ctx, &r, p.Candidates()); err != nil {
		return Replay{}, err
	}
	if r.Checkpoints, err = d.replayer.readCheckpoints(ctx, p.Topics); err != nil {
		return Replay{}, err
	}
	shown := func(a Replay) Replay {
		a.Warnings = withUnreadable(a.Warnings, p.Unreadable)
		return d.maskReplay(a)
	}
	a, err := d.replayer.Replay(ctx, r, func(a Replay) {
		if watch != nil {
			watch(shown(a))
		}
	})
	return shown(a), err
}

// Resume implements Operations.
func (d *storeOperations) Resume(ctx context.Context, id string, again bool, watch func(Replay)) (Replay, error) {
	a, err := d.replayer.Resume(ctx, id, again, func(a Replay) {
		if watch != nil {
			watch(d.maskReplay(a))
		}
	})
	return d.maskReplay(a), err
}

// Replays implements Operations.
func (d *storeOperations) Replays(ctx context.Context, limit int) ([]Replay, error) {
	all, err := d.store.Replays(ctx, limit)
	for n := range all {
		all[n] = d.maskReplay(all[n])
	}
	return all, err
}

// ReplayOf implements Operations.
func (d *storeOperations) ReplayOf(ctx context.Context, id string) (Replay, error) {
	a, err := d.replayer.lookUp(ctx, id)
	return d.maskReplay(a), err
}

// Close implements Operations.
func (d *storeOperations) Close() error {
	d.cluster.close()
	return d.store.Close()
}

// showTimeout limits each fetch of Show. It is shorter than a replay's timeout, because a person is waiting.
const showTimeout = 15 * time.Second

// Show implements Operations.
func (d *storeOperations) Show(ctx context.Context, p delay.Position) (DetailView, error) {
	i, err := d.stored(ctx, p)
	if err != nil {
		return DetailView{}, err
	}
	shown := DetailView{Incident: i}
	err = d.ShowEach(ctx, []Incident{i}, func(e DetailView) error {
		shown = e
		return nil
	})
	return shown, err
}

// fetchedLetter is the record of an incident, or why it has none. The record is packed, which takes a third of the memory of
// its DetailView.
type fetchedLetter struct {
	record delay.Message
	gone   string
}

// ShowEach implements Operations. Nearby offsets share a fetch.
func (d *storeOperations) ShowEach(ctx context.Context, all []Incident, take func(DetailView) error) error {
	fetched := make([]fetchedLetter, len(all))
	logs := map[Log]map[int64]*fetchedLetter{}
	for i := range all {
		log := all[i].Log()
		if logs[log] == nil {
			logs[log] = map[int64]*fetchedLetter{}
		}
		logs[log][all[i].Position.Offset] = &fetched[i]
	}
	for log, at := range logs {
		offsets := slices.Sorted(maps.Keys(at))
		if err := d.fetchPartition(ctx, log, offsets, at); err != nil {
			return fmt.Errorf("read %s: %w", positionIn(log, offsets[0]), brokerError{err})
		}
	}
	for i, f := range fetched {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		e := DetailView{Incident: all[i], Gone: f.gone}
		if f.record != nil {
			e = detailView(ctx, d.viewer(), all[i], new(f.record.Record()))
		}
		if err := take(e); err != nil {
			return err
		}
	}
	return nil
}

// fetchPartition fills in the values of at, and deletes their keys.
func (d *storeOperations) fetchPartition(ctx context.Context, log Log, offsets []int64, at map[int64]*fetchedLetter) error {
	r := d.cluster.refetcher(log, showTimeout)
	r.Found = func(_ context.Context, rec *delay.Record) error {
		at[rec.Offset].record = delay.Pack(rec, nil, nil)
		delete(at, rec.Offset)
		return nil
	}
	r.Missing = func(offset int64, why string) {
		at[offset].gone = why
		delete(at, offset)
	}
	recreated, err := d.cluster.recreated(ctx, log)
	if err == nil && !recreated {
		err = r.Read(ctx, offsets, len(offsets) == 1)
	}
	if recreated || errors.Is(err, refetch.ErrRecreated) {
		for _, f := range at {
			f.gone = refetch.WhyRecreated
		}
		return nil
	}
	return err
}

// coverageTimeout limits the broker requests that check whether a queried topic exists and has been ingested.
const coverageTimeout = 10 * time.Second

// uncoveredError says why a filter's topic cannot be queried, such as that it is not ingested. It matches ErrUnknown.
type uncoveredError string

func (e uncoveredError) Error() string { return string(e) }

func (uncoveredError) Is(target error) bool { return target == ErrUnknown }

// Change implements Querier.
func (d *storeOperations) Change(ctx context.Context, c Change) (Changed, error) {
	if err := d.checkTopics(ctx, &c.Filter, false); err != nil {
		return Changed{}, err
	}
	content, err := d.matchChange(ctx, &c)
	if err != nil {
		return Changed{}, err
	}
	changed, err := d.store.Change(ctx, c)
	if errors.Is(err, ErrRunning) {
		// The replay that blocks the change may have crashed. End any crashed replays, and try the change again.
		recoveryErr := d.replayer.recoverCrashed(ctx)
		if changed, err = d.store.Change(ctx, c); errors.Is(err, ErrRunning) && recoveryErr != nil {
			err = fmt.Errorf("%w; %w", err, recoveryErr)
		}
	}
	if err == nil && changed == (Changed{}) && c.Action != Ack && c.Action != Reopen {
		err = d.checkTopics(ctx, &c.Filter, true)
	}
	changed.Unreadable = content.unreadable
	changed.Miss = content.miss
	return changed, err
}

// checkTopics keeps a user from wrongly concluding that there are no dead letters. It fails if the filter names a topic that the
// store has never read. If the query found nothing (empty is set), it also fails if the store lags behind one of those topics.
func (d *storeOperations) checkTopics(ctx context.Context, f *Filter, empty bool) error {
	if d.cluster.Chart == nil || f.Validate() != nil {
		return nil // An invalid filter is reported later, by the store's query.
	}
	empty = empty && f.Snapshot == "" // Ignore ingestion lag: Filter.Snapshot excludes unread dead letters anyway.
	read, err := d.store.ReadTopics(ctx)
	if err != nil {
		return err
	}
	names := slices.Clone(f.Topics)
	for _, p := range f.Positions {
		names = append(names, p.Topic)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		known := len(matching(name, read)) > 0
		if known && (!empty || len(f.Positions) > 0) {
			continue
		}
		if err := d.checkTopic(ctx, name, known); err != nil {
			return err
		}
	}
	for _, p := range f.Positions {
		if empty && p.Offset >= 0 {
			if _, err := d.stored(ctx, p); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkTopic fails, with the reason, unless the store has fully ingested the topics that a name or pattern
// matches.
func (d *storeOperations) checkTopic(ctx context.Context, name string, known bool) error {
	ctx, cancel := context.WithTimeout(ctx, coverageTimeout)
	defer cancel()
	all, err := d.cluster.Chart.Topics(ctx)
	if err != nil {
		return fmt.Errorf("the incident store has no match in %s; check the topic: %w", name, brokerError{err})
	}
	if err := checkVisible(ctx, d.cluster.Chart, []string{name}, all); err != nil {
		return uncoveredError(fmt.Sprintf("the incident store has no match in %s, which may be misspelt; %v", name, err))
	}
	topics := matching(name, all)
	exists := len(topics) > 0
	pattern := strings.ContainsAny(name, "*?")
	if d.opts.IsDeadLetter != nil && (pattern || !known) {
		topics = slices.DeleteFunc(topics, func(t string) bool { return !d.opts.IsDeadLetter(t) })
	}
	switch {
	case known || len(topics) > 0:
		return d.checkRead(ctx, topics)
	case pattern:
		return uncoveredError(fmt.Sprintf("no dead-letter topic matches %q: check the pattern and dead_letters.topics", name))
	case exists:
		return uncoveredError(fmt.Sprintf("topic %s is not read into the incident store: add it to dead_letters.topics, or use scheduler dlq replay --scan", name))
	}
	return uncoveredError(fmt.Sprintf("topic %s does not exist or is not visible to this principal: check the spelling", name))
}

// checkRead fails if the store has not ingested every partition of the topics up to its end.
func (d *storeOperations) checkRead(ctx context.Context, topics []string) error {
	extents, err := d.cluster.Chart.Extents(ctx, topics, time.Time{})
	if err != nil {
		return fmt.Errorf("check for unread dead letters: %w", brokerError{err})
	}
	unread, err := d.unread(ctx, extents)
	if err != nil || len(unread) == 0 {
		return err
	}
	e := unread[0]
	return uncoveredError(fmt.Sprintf("%s/%d has not been read into the incident store from offset %d: "+
		"check that scheduler dlq run is running with this topic in dead_letters.topics, then try again", e.Log.Topic, e.Log.Partition, e.From))
}

func matching(pattern string, topics []string) []string {
	return slices.DeleteFunc(slices.Clone(topics), func(t string) bool { return !delay.MatchGlob(pattern, t) })
}
