package pending

import (
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
)

// masked returns text that was taken from a header, or stars if the mask hides that header.
func (s *Service) masked(header, text string) string {
	if text == "" {
		return ""
	}
	_, _, shown := s.mask.Show(&delay.Record{Headers: []delay.Header{{Key: []byte(header), Value: []byte(text)}}})
	if shown[0].Masked {
		return "***"
	}
	return text
}

func (s *Service) maskedChange(e audit.Entry) audit.Entry {
	e.By = s.masked(delay.HeaderDelayChange, e.By)
	e.Reason = s.masked(delay.HeaderDelayChange, e.Reason)
	return e
}
