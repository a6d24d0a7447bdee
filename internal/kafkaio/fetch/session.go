package fetch

import (
	"errors"
	"math"
	"slices"

	"github.com/IBM/sarama"
)

// fetchSession is an incremental fetch session (KIP-227), in which requests and responses omit unchanged partitions.
// It is used only for long polls while all partitions are idle. When one partition changes, the whole session is closed, because
// sarama cannot remove a single partition from a session.
type fetchSession struct {
	id, epoch int32               // id is 0 if there is no session
	unchanged []*partitionRequest // the partitions of the last fetch; set only if that fetch found no change in any of them
}

// prepare sets the session fields of a request, and reports whether it is incremental.
func (s *fetchSession) prepare(req *sarama.FetchRequest, requests []*partitionRequest, full bool) (incremental bool) {
	if !full && s.epoch < math.MaxInt32 && slices.Equal(requests, s.unchanged) {
		// If both are 0, this opens a session.
		req.SessionID = s.id
		req.SessionEpoch = s.epoch
		return s.id != 0
	}
	req.SessionID = s.id
	req.SessionEpoch = -1
	return false
}

// update stores the fetch session id from a response. A broker may decline to open a session.
func (s *fetchSession) update(req *sarama.FetchRequest, resp *response, err error) {
	s.id = 0
	s.epoch = 0
	if err == nil && resp.SessionID != 0 && req.SessionEpoch >= 0 {
		s.id = resp.SessionID
		s.epoch = req.SessionEpoch + 1
	}
}

// sessionLost reports whether the broker has evicted the fetch session. A full fetch will then succeed.
func sessionLost(err error) bool {
	return errors.Is(err, sarama.ErrFetchSessionIDNotFound) || errors.Is(err, sarama.ErrInvalidFetchSessionEpoch)
}
