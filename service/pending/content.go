package pending

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/service/recordview/contentfilter"
)

// contentSearch is a compiled Filter.Content. The scans of one call share it.
type contentSearch struct {
	matcher    *contentfilter.Matcher
	limit      int64 // of candidates; 0: none
	candidates atomic.Int64
}

// compileContent prepares f for scans.
func (s *Service) compileContent(f *Filter) error {
	if f.Content.IsEmpty() {
		return nil
	}
	matcher, err := s.viewer().Matcher(f.Content.Fields, f.Content.Headers, f.Content.Payload)
	if err != nil {
		return invalidf("%v", err)
	}
	f.search = &contentSearch{matcher: matcher, limit: s.maxCandidates}
	return nil
}

// contentCount is what one scan has searched by content. A scan may read a record several times, and counts it once.
type contentCount struct {
	next       int64 // the offset after the last record that was counted
	searched   int64
	unreadable int64
	example    int64 // the offset of an unreadable record
}

// hasContent reports whether a record passes the filters by content. Only candidates are searched: pending records that pass the
// other filters. An error goes into s.filterErr.
func (s *finder) hasContent(ctx context.Context, rec *delay.Record, e entry, target string) bool {
	if s.filter.Content.IsEmpty() {
		return true
	}
	isCandidate := !e.is(notPending) && s.filter.hasRequest(e.due, target)
	if !isCandidate || s.filterErr != nil {
		return false
	}
	result, err := s.filter.search.matcher.Match(ctx, rec)
	if err == nil && rec.Offset >= s.content.next {
		err = s.countCandidate(rec.Offset, result)
	}
	s.filterErr = err
	return err == nil && result == contentfilter.Match
}

func (s *finder) countCandidate(at int64, result contentfilter.Result) error {
	s.content.next = at + 1
	if result == contentfilter.Withheld || result == contentfilter.Undecoded {
		s.content.unreadable++
		s.content.example = at
	} else {
		s.content.searched++
	}
	search := s.filter.search
	if search.limit > 0 && search.candidates.Add(1) > search.limit {
		return invalidf("more than %s pending records would be searched by content: narrow them by source, target, key, name or due time, "+
			"or use the command scheduler pending, which has no limit", human.Count(search.limit))
	}
	return nil
}

// unreadable returns how many candidates could not be searched by content, and a note that says so. The note is empty for none.
func (snap *snapshot) unreadable() (count int64, note string) {
	var example delay.Position
	for _, s := range snap.started {
		if s.content.unreadable > 0 {
			count += s.content.unreadable
			example = s.p.position(s.content.example)
		}
	}
	if count == 0 {
		return 0, ""
	}
	return count, fmt.Sprintf("the filter by content leaves out %s whose value is masked or cannot be decoded, such as %s", human.Plural(count, "record"), example)
}

// contentMiss says why a filter by content found nothing, or is empty.
func (snap *snapshot) contentMiss() string {
	var matcher *contentfilter.Matcher
	var searched int64
	for _, s := range snap.started {
		if s.content.searched > 0 {
			matcher = s.filter.search.matcher
			searched += s.content.searched
		}
	}
	return matcher.Miss(searched, "record")
}

// excludesByContent reports whether the filters by content leave out the record at the given offset.
func (f *Filter) excludesByContent(ctx context.Context, log Log, p *Partition, at int64) (bool, error) {
	if f.Content.IsEmpty() {
		return false, nil
	}
	var result contentfilter.Result
	var matchErr error
	err := p.fetch(ctx, log, []int64{at}, func(rec *delay.Record) bool {
		result, matchErr = f.search.matcher.Match(ctx, rec)
		return false
	})
	return result != contentfilter.Match, cmp.Or(err, matchErr)
}

// contentFields describes the filters by content for the log. Each is shortened and masked as a key is.
func (s *Service) contentFields(f contentfilter.Filter) (fields []zap.Field) {
	f = s.viewer().MaskFilter(f)
	if len(f.Fields) > 0 {
		fields = append(fields, zap.Strings("fields", s.loggedTerms(f.Fields)))
	}
	if len(f.Headers) > 0 {
		fields = append(fields, zap.Strings("headers", s.loggedTerms(f.Headers)))
	}
	if f.Payload != "" {
		fields = append(fields, zap.String("payload", s.loggedTerm(f.Payload)))
	}
	return fields
}

func (s *Service) loggedTerms(terms []string) []string {
	logged := make([]string, len(terms))
	for i, term := range terms {
		logged[i] = s.loggedTerm(term)
	}
	return logged
}

func (s *Service) loggedTerm(term string) string {
	var r Record
	s.identify(&r, []byte(term), nil)
	return r.PrintedKey()
}
