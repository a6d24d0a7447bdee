package pending

import (
	"context"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/recordview"
)

// masked returns text that was taken from a header, or stars if the mask hides that header.
func (s *Service) masked(header, text string) string {
	if text == "" {
		return ""
	}
	_, _, shown := recordview.Show(s.mask, &delay.Record{Headers: []delay.Header{{Key: []byte(header), Value: []byte(text)}}})
	if shown[0].Masked {
		return "***"
	}
	return text
}

// cause returns the masked text of a failure, with its consumer group.
func (s *Service) cause(l *delay.Letter) string {
	i := deadletter.Incident{Reason: l.Reason, Detail: l.Detail, Class: l.Class, Message: l.Message}
	deadletter.MaskIncident(s.mask, &i)
	group := s.masked(delay.HeaderTargetGroup, l.TargetGroup)
	if i.Cause() != i.Message {
		return join(": ", group, i.Cause())
	}
	return join(": ", group, i.Class, i.Message)
}

// letter returns the failure headers of a record, with its error masked.
func (s *Service) letter(ctx context.Context, rec *delay.Record) delay.Letter {
	if l := delay.ReadLetter(rec); l.Class+l.Message+l.Detail == "" {
		return l // Most records have no error, and need no schema.
	}
	return s.mask.LetterWith(rec, s.viewer().Secrets(ctx, rec))
}

// addLastError gives a retry the masked class and message of the failure that led to it.
func (s *Service) addLastError(ctx context.Context, r *Record, rec *delay.Record) {
	if r.Attempt == 0 {
		return
	}
	l := s.letter(ctx, rec)
	r.LastError = s.cause(&delay.Letter{Class: l.Class, Message: l.Message})
}

func (s *Service) maskedChange(e audit.Entry) audit.Entry {
	e.By = s.masked(delay.HeaderDelayChange, e.By)
	e.Reason = s.masked(delay.HeaderDelayChange, e.Reason)
	return e
}
