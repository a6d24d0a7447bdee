package fetch

import (
	"errors"
	"math"
	"slices"

	"github.com/IBM/sarama"
)

// fetchSession lets a long poll repeat the previous one without naming its partitions, and the
// broker omit those without news (KIP-227). sarama cannot remove a partition from a session, so any
// change closes it. A poller that is busy therefore never has one.
type fetchSession struct {
	id, epoch int32               // id 0: there is none
	unchanged []*partitionRequest // all of the last fetch, if none of them had news
}

// prepare sets the session fields of a request, and reports whether it is incremental.
func (s *fetchSession) prepare(req *sarama.FetchRequest, requests []*partitionRequest, full bool) (incremental bool) {
	if !full && s.epoch < math.MaxInt32 && slices.Equal(requests, s.unchanged) {
		req.SessionID, req.SessionEpoch = s.id, s.epoch // Both 0: open one.
		return s.id != 0
	}
	req.SessionID, req.SessionEpoch = s.id, -1
	return false
}

// update follows the response to a prepared request. A broker may decline to open a session.
func (s *fetchSession) update(req *sarama.FetchRequest, resp *response, err error) {
	s.id, s.epoch = 0, 0
	if err == nil && resp.SessionID != 0 && req.SessionEpoch >= 0 {
		s.id, s.epoch = resp.SessionID, req.SessionEpoch+1
	}
}

// sessionLost reports that the broker has evicted the session. A full fetch will succeed.
func sessionLost(err error) bool {
	return errors.Is(err, sarama.ErrFetchSessionIDNotFound) || errors.Is(err, sarama.ErrInvalidFetchSessionEpoch)
}
