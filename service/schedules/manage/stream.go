package manage

import (
	"context"
	"fmt"
	"hash/maphash"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview/contentfilter"
)

// stream reads one partition for a selector. It follows a name only from its first matching record, and parses no other record.
// That is exact unless the records that it left out decide what is in force: an earlier version of a match, or enough schedules
// to reach a limit. Only then is the partition read again.
type stream struct {
	service   *Service
	topic     *topic
	partition *partition
	from      int64
	selector  *selector

	seed       maphash.Seed
	names      map[uint64]seenName // by hash; a collision only causes the second read
	unreadable map[uint64]int64    // the offset of each name's last record, if that could not be compared
	count      int                 // the names that are not deleted
	bytes      int64               // an upper bound of their sizes

	missedVersion, overLimit, sawDeletion bool
}

type seenName struct {
	size    uint32 // of its largest record; 0 once it is deleted
	skipped bool   // one of its records was left out
}

// loadMatches leaves the partition with the schedules that sel selects.
func (s *Service) loadMatches(ctx context.Context, t *topic, p *partition, from int64, sel *selector) error {
	st := &stream{
		service: s, topic: t, partition: p, from: from, selector: sel,
		seed: maphash.MakeSeed(), names: map[uint64]seenName{}, unreadable: map[uint64]int64{},
	}
	s.reset(t, p)
	err := st.read(ctx, st.take)
	sel.unreadable += len(st.unreadable)
	for _, offset := range st.unreadable {
		sel.example = delay.Position{Topic: t.name, Partition: p.index, Offset: offset}.String()
		break
	}
	if err == nil && len(p.versions) > 0 && !sel.truncated && (st.missedVersion || st.overLimit) {
		err = st.readAgain(ctx)
	}
	matches := map[string]*version{}
	for name, v := range p.versions {
		if v.selected {
			matches[name] = v
		}
	}
	p.versions = matches
	sel.room -= len(matches)
	return err
}

// read stops at the first error of take.
func (st *stream) read(ctx context.Context, take func(context.Context, *delay.Record) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var failed error
	err := st.service.read(ctx, st.topic.name, st.partition.index, st.from, st.partition.end, func(rec *delay.Record) {
		if failed != nil {
			return
		}
		if err := take(ctx, rec); err != nil {
			failed = fmt.Errorf("search %s: %w", st.topic.name, err)
			stop(failed)
		}
	})
	if failed != nil {
		return failed
	}
	return err
}

func (st *stream) take(ctx context.Context, rec *delay.Record) error {
	p := st.partition
	result, err := st.selector.match(ctx, rec)
	if err != nil {
		return err
	}
	matches := result == contentfilter.Match
	_, follows := p.versions[string(rec.Key)]
	if matches && !follows {
		follows = len(p.versions) < min(st.selector.room, st.maxNames())
		st.selector.truncated = st.selector.truncated || !follows
	}
	st.note(rec, result, follows)
	if follows {
		st.apply(rec, matches)
	} else {
		p.records++
	}
	st.noteDeletion(ctx, rec, follows)
	return nil
}

func (st *stream) apply(rec *delay.Record, matches bool) {
	if v := st.service.applyMasked(st.partition, rec); v != nil {
		v.selected = matches
	}
}

// maxNames bounds the memory for a log with many deleted or invalid schedules, which schedules.max_count ignores.
func (st *stream) maxNames() int { return 2*st.service.limits.MaxCount + minInvalid }

// note keeps what tells whether the partition must be read again, and which schedules could not be compared.
func (st *stream) note(rec *delay.Record, result contentfilter.Result, follows bool) {
	hash := maphash.Bytes(st.seed, rec.Key)
	if result == contentfilter.NoMatch || result == contentfilter.Match {
		delete(st.unreadable, hash)
	} else if len(st.unreadable) < st.maxNames() {
		st.unreadable[hash] = rec.Offset
	}
	if st.overLimit {
		return
	}
	was := st.names[hash]
	is := seenName{skipped: was.skipped || !follows}
	if rec.Value != nil {
		is.size = max(was.size, sizeOf(rec))
	}
	st.names[hash] = is
	st.count += int(min(is.size, 1)) - int(min(was.size, 1))
	st.bytes += int64(is.size) - int64(was.size)
	st.missedVersion = st.missedVersion || follows && was.skipped
	limits := &st.service.limits
	st.overLimit = st.count > limits.MaxCount || st.bytes > int64(limits.MaxBytes) || len(st.names) > st.maxNames()
}

// sizeOf is at least the spec.Definition.Size of the record.
func sizeOf(rec *delay.Record) uint32 {
	n := len(rec.Key) + len(rec.Value)
	for _, h := range rec.Headers {
		if string(h.Key) != delay.HeaderDelayChange {
			n += len(h.Key) + len(h.Value)
		}
	}
	return uint32(n)
}

// readAgain applies every record of the names that the first read has kept. Near a limit, it applies all records, as the runner does.
func (st *stream) readAgain(ctx context.Context) error {
	p := st.partition
	kept := p.versions
	whole := p.whole
	p.whole = func(name string) bool { return kept[name] != nil && whole(name) }
	st.names = nil
	st.service.reset(st.topic, p)
	return st.read(ctx, func(ctx context.Context, rec *delay.Record) error {
		switch {
		case kept[string(rec.Key)] != nil:
			result, err := st.selector.match(ctx, rec)
			st.apply(rec, result == contentfilter.Match)
			return err
		case st.overLimit:
			if v := st.service.applyMasked(p, rec); v != nil && v.problem != nil {
				delete(p.versions, v.Name) // It counts against no limit.
			}
		default:
			p.records++
		}
		return nil
	})
}
