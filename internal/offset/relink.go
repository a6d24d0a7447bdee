package offset

import (
	"context"
	"errors"
	"fmt"
)

// ErrNoRoom means that a commit does not fit in the size limit of commit metadata.
var ErrNoRoom = errors.New("the commit does not fit in the metadata limit")

// Relink writes the set's completed offsets to another progress topic, and returns a commit that links to them there. A link
// names no topic if it leads to the group's default one, so another group can use only such a commit. s must come from Load.
//
// All else in the commit stays as it is, including the nonce, without which the link would count as outdated. The exception is
// the fallback: if it no longer fits beside the link, it becomes a hold, as in Journal.Encode.
func (s *Set) Relink(ctx context.Context, log ProgressLog, source string, partition int32, limit int, now int64) (Encoded, error) {
	if s.exact == nil || s.exact.pending == nil {
		return Encoded{}, errors.New("relink a commit whose progress records were not loaded")
	}
	x := *s.exact
	x.chain = chain{}
	x.last = link{}
	x.tail = nil
	for from := s.Offset; from < x.end; {
		part, all := take(x.pending.gaps(from, x.end), snapshotSpans)
		w := &Write{now: now, part: part, partEnd: x.end, parent: x.last}
		if !all {
			w.partEnd = part[len(part)-1].to
		}
		if err := w.Run(ctx, log, source, partition); err != nil {
			return Encoded{}, err
		}
		for i, at := range w.links {
			x.chain.add(at, &w.records[i])
			x.last = at
		}
		from = w.partEnd
	}
	if rest := x.unconverted; rest != nil {
		w := rest.write(now)
		if err := w.Run(ctx, log, source, partition); err != nil {
			return Encoded{}, err
		}
		x.unconverted = &unconverted{span: rest.span, at: w.links[0]}
	}
	relinked := *s
	relinked.exact = &x
	holdDue := now
	if x.rollbackHold != nil {
		holdDue = x.rollbackHold.Due // Nothing was sent since the commit, so the fallback need not hold more.
	}
	e, fits := relinked.encodeExact(limit, holdDue)
	if !fits {
		return Encoded{}, fmt.Errorf("%w of %d characters", ErrNoRoom, limit)
	}
	return e, nil
}
