package deadletter

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/mask"
	"delay-scheduler/service/recordview/schemaregistry"
)

// ScanOptions configure a Scanner.
type ScanOptions struct {
	// Topics lists the topics to scan if a filter names none: names, or patterns with * and ?.
	Topics []string
	// Optional lists further names or patterns of topics that are scanned along with Topics if they exist.
	Optional []string
	// Mask lists the patterns of header and field names whose values are hidden.
	Mask []string
	// Schemas, if not nil, decodes keys and values for display, search and edits.
	Schemas *schemaregistry.Client
	// Progress, if not nil, is called several times a second and at the end of a scan.
	Progress func(ScanStatus)
	// Patience is how long a scan may stall before it fails. The default is 15 s.
	Patience time.Duration
	// Now is the wall clock. The default is time.Now.
	Now func() time.Time
}

// ScanStatus reports how much of a scan is done.
type ScanStatus struct {
	Records int64   // records read, whether or not they match the filter
	Share   float64 // the fraction read, 0 to 1
	// Unsearched counts the records whose values were not searched for Filter.Payload, because ScanOptions.Mask hides them entirely.
	Unsearched int64
	// Undecoded counts the records that a search by key or content may have missed, because it could not read them as JSON or text.
	Undecoded int64
	// Miss says, at the end of a scan, why its filter by content matched nothing.
	Miss string
}

// defaultScanTimeout is the default of ScanOptions.Patience. It is well above the time of a leader election.
const defaultScanTimeout = 15 * time.Second

// Scanner implements the queries of Operations without a store: every query reads the topics, and every incident is open.
// Methods that need a store return ErrNoStore. It is safe for concurrent use.
type Scanner struct {
	opts   ScanOptions
	mask   *mask.Mask
	lister OffsetLister

	open     func(Extent) kafkaio.Stream
	parallel int // how many partitions are read at once
}

// Opener opens a stream of a partition at an offset.
type Opener interface {
	Open(topic string, partition int32, from int64) kafkaio.Stream
}

// NewScanner returns a Scanner. The caller closes log and lister.
func NewScanner(o ScanOptions, log Opener, lister OffsetLister) *Scanner {
	o.Patience = cmp.Or(o.Patience, defaultScanTimeout)
	if o.Now == nil {
		o.Now = wall.Now
	}
	open := func(e Extent) kafkaio.Stream { return log.Open(e.Log.Topic, e.Log.Partition, e.From) }
	return &Scanner{opts: o, mask: mask.New(o.Mask), lister: lister, open: open, parallel: scanParallel}
}

func (s *Scanner) viewer() recordview.Viewer {
	return recordview.Viewer{Mask: s.mask, Schemas: s.opts.Schemas}
}

// Read calls take for each matching dead letter, up to the current end offsets. Calls are in offset order
// within a partition and concurrent across partitions. The arguments are valid only during the call, but take
// may keep a copy of the incident. Incident.Group is slow to compute, so it is set only if the filter names
// error groups (see GroupOf). An error from take ends the scan.
func (s *Scanner) Read(ctx context.Context, f Filter, take func(rec *delay.Record, i *Incident) error) error {
	return s.scan(ctx, f, func(m *matcher) visitor {
		return func(records []delay.Record) error {
			for n := range records {
				if !m.prefilter(&records[n]) {
					continue
				}
				if i := m.read(); i != nil {
					if err := take(&records[n], i); err != nil {
						return err
					}
				}
			}
			return nil
		}
	})
}

// scan reads the offset ranges that may match a filter. It calls visit once for each partition, to get the
// function that receives that partition's records.
func (s *Scanner) scan(ctx context.Context, f Filter, visit func(m *matcher) visitor) error {
	if err := scannable(&f); err != nil {
		return err
	}
	content, err := s.viewer().Matcher(f.Fields, f.Headers, f.Payload)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRequest, err)
	}
	extents, err := s.extents(ctx, &f)
	if err != nil {
		return err
	}
	return s.readAll(ctx, extents, func(r *scanRun, log Log) visitor {
		m := newMatcher(&f, log, s.mask)
		m.unsearched = &r.unsearched
		m.undecoded = &r.undecoded
		r.content.Store(content)
		m.useSchemas(ctx, s.viewer(), content)
		consume := visit(m)
		return func(records []delay.Record) error {
			if err := consume(records); err != nil {
				return err
			}
			r.searched.Add(m.searched)
			m.searched = 0
			return m.err
		}
	})
}

// scannable rejects filters that are invalid or need a store.
func scannable(f *Filter) error {
	switch {
	case f.Replay != "" || f.DiedAgain != "" || f.Snapshot != "" || f.Matches != nil:
		return fmt.Errorf("filter by replay: %w", ErrNoStore)
	case len(f.States) > 0 && !slices.Contains(f.States, Open):
		return fmt.Errorf("filter by state %s: %w", f.States[0], ErrNoStore)
	}
	if err := f.Validate(); err != nil {
		return fmt.Errorf("%w: %w", ErrRequest, err)
	}
	return nil
}

// Get implements Querier.
func (s *Scanner) Get(ctx context.Context, p delay.Position) (Incident, error) {
	var found Incident
	gone, err := s.readOne(ctx, p, func(_ *delay.Record, i *Incident) { found = *i })
	decodeKey(ctx, s.viewer(), &found)
	if err == nil && gone != "" {
		err = fmt.Errorf("%s: %w: %s", p, ErrUnknown, gone)
	}
	return found, err
}

// Show implements Operations.
func (s *Scanner) Show(ctx context.Context, p delay.Position) (DetailView, error) {
	shown := DetailView{Incident: Incident{Position: p}}
	gone, err := s.readOne(ctx, p, func(rec *delay.Record, i *Incident) { shown = detailView(ctx, s.viewer(), *i, rec) })
	shown.Gone = gone
	return shown, err
}

// readOne passes the record at p to take, or returns why there is no such record.
func (s *Scanner) readOne(ctx context.Context, p delay.Position, take func(*delay.Record, *Incident)) (gone string, err error) {
	whole, err := s.lister.Extents(ctx, []string{p.Topic}, time.Time{})
	if err != nil {
		return "", err
	}
	at := slices.IndexFunc(whole, func(e Extent) bool { return e.Log.Partition == p.Partition })
	switch {
	case at < 0:
		return fmt.Sprintf("the topic has %d partitions, the first is 0", len(whole)), nil
	case p.Offset < whole[at].From:
		return fmt.Sprintf("the log begins at offset %d: earlier records were deleted", whole[at].From), nil
	case p.Offset >= whole[at].Below:
		return fmt.Sprintf("the log ends before offset %d", whole[at].Below), nil
	}
	gone = "there is no record at this offset: a transaction marker, or compacted away"
	only := []Extent{{Log: whole[at].Log, From: p.Offset, Below: p.Offset + 1}}
	err = s.readAll(ctx, only, func(_ *scanRun, log Log) visitor {
		return func(records []delay.Record) error {
			i := NewIncident(log, &records[0])
			maskRead(s.mask, &i, &records[0])
			take(&records[0], &i)
			gone = ""
			return nil
		}
	})
	return gone, err
}

// Change implements Querier.
func (s *Scanner) Change(context.Context, Change) (Changed, error) {
	return Changed{}, fmt.Errorf("change the state of dead letters: %w", ErrNoStore)
}

// Silence implements Querier.
func (s *Scanner) Silence(context.Context, []GroupID, time.Time, string, string) error {
	return fmt.Errorf("silence groups: %w", ErrNoStore)
}

// Replays implements Operations.
func (s *Scanner) Replays(context.Context, int) ([]Replay, error) {
	return nil, fmt.Errorf("list replays: %w", ErrNoStore)
}

// ReplayOf implements Operations.
func (s *Scanner) ReplayOf(context.Context, string) (Replay, error) {
	return Replay{}, fmt.Errorf("look up a replay: %w", ErrNoStore)
}
