package pending

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"delay-scheduler/delay"
)

// maxCandidates is how many keys the error for an ambiguous name lists.
const maxCandidates = 3

// SeveralKeysError means that a name or a delay-id has no single history. It wraps an *InvalidError.
type SeveralKeysError struct{ error }

func (e *SeveralKeysError) Unwrap() error { return e.error }

// candidates are the keys of the records that have a name or a delay-id.
type candidates struct {
	key     []byte            // the last one found
	printed map[string]string // by key
}

// resolve sets the key to search for, and reports whether there is one. Unlike the explanation of an empty search, it
// reads the whole window for a name, because an older record may have that name with another key.
func (k *keySearch) resolve(ctx context.Context, sources, letters []*scan) (bool, error) {
	f := &k.query.Filter
	if f.Key != nil {
		k.subject.Key = f.Key
		k.subject.numbers = k.numberKeys(f.Key)
		k.printedKey = k.printKey(ctx, cmp.Or(k.query.positioned, &delay.Record{Key: f.Key}))
		return true, nil
	}
	found := &candidates{printed: map[string]string{}}
	var err error
	if f.ID != nil {
		err = k.findID(ctx, found, sources, letters)
	} else {
		err = k.findName(ctx, found, sources, letters)
	}
	if err != nil || len(found.printed) == 0 {
		return false, err
	}
	printed := slices.Sorted(maps.Values(found.printed))
	if len(printed) > 1 {
		err := invalidf("several keys have this %s, such as %s: search for one of the keys", f.identity().names()[0], strings.Join(printed, ", "))
		return false, &SeveralKeysError{err}
	}
	k.subject.Key = found.key
	k.printedKey = printed[0]
	if found.key == nil {
		k.subject.ID = f.ID
		k.addGap(GapNoKey, "The record's retries, because it has no key to find them by")
	}
	return true, nil
}

func (k *keySearch) findName(ctx context.Context, found *candidates, sources, letters []*scan) error {
	f := &k.query.Filter
	return k.findKeys(ctx, found, slices.Concat(sources, letters), func(rec *delay.Record) bool {
		named := f.hasName(delay.Find(rec.Headers, delay.HeaderDelayName)) || f.hasName(delay.Find(rec.Headers, delay.HeaderDLQName))
		return named && rec.Key != nil
	})
}

// findID looks at the delay-id's own offset, then for a copy in that partition, and then for a dead letter.
func (k *keySearch) findID(ctx context.Context, found *candidates, sources, letters []*scan) error {
	f := &k.query.Filter
	first := f.ID.First
	i := slices.IndexFunc(sources, func(sc *scan) bool { return sc.p.position(first.Offset) == first })
	if i < 0 {
		return invalidf("the delay-id names partition %d of %s, which is not among the sources: check the id, the source filter, the configuration and the ACLs",
			first.Partition, first.Topic)
	}
	own := sources[i]
	// After a failure, the scan below reads the partition again and reports the cause.
	if rec, err := k.admin.ReadRecord(ctx, first.Topic, first.Partition, first.Offset); err == nil && f.hasID(&rec) {
		k.addCandidate(ctx, found, &rec)
		return nil
	}
	if err := k.findKeys(ctx, found, []*scan{own}, f.hasID); err != nil {
		return err
	}
	if len(found.printed) > 0 || first.Offset >= own.p.bounds.Start {
		return nil
	}
	return k.findKeys(ctx, found, letters, func(rec *delay.Record) bool { return readAt(new(delay.ReadLetter(rec))) == first })
}

func (k *keySearch) findKeys(ctx context.Context, found *candidates, scans []*scan, matches func(*delay.Record) bool) error {
	return k.readAll(ctx, scans, func(ctx context.Context, sc *scan) error {
		return sc.each(ctx, func(rec *delay.Record) bool { return !matches(rec) || k.addCandidate(ctx, found, rec) })
	})
}

// addCandidate adds a record's key, and reports whether more are wanted.
func (k *keySearch) addCandidate(ctx context.Context, found *candidates, rec *delay.Record) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, known := found.printed[string(rec.Key)]; !known && len(found.printed) < maxCandidates {
		found.key = bytes.Clone(rec.Key)
		found.printed[string(rec.Key)] = k.printKey(ctx, rec)
	}
	return len(found.printed) < maxCandidates
}

// printKey returns a record's key as listings print it.
func (s *Service) printKey(ctx context.Context, rec *delay.Record) string {
	if _, hidden := s.viewer().Key(ctx, rec.Key, rec.Headers); hidden {
		return printed("", "", EncodingMasked)
	}
	var r Record
	s.identify(&r, rec.Key, nil)
	return r.PrintedKey()
}
