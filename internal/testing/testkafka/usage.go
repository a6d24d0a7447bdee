package testkafka

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Usage is what clients have cost a broker that plays a Service.
type Usage struct {
	Open, Opened int // connections now, and so far
	Requests     int
	Bytes        map[kmsg.Key]int // of requests and responses, by their type
}

func (u *Usage) add(key kmsg.Key, bytes int) {
	u.Requests++
	u.Bytes[key] += bytes
}

// Usage adds up the usage of the client ids that begin with prefix.
func (s *Service) Usage(prefix string) (sum Usage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sum.Bytes = map[kmsg.Key]int{}
	for clientID, u := range s.usage {
		if strings.HasPrefix(clientID, prefix) {
			sum.Open += u.Open
			sum.Opened += u.Opened
			sum.Requests += u.Requests
			for key, n := range u.Bytes {
				sum.Bytes[key] += n
			}
		}
	}
	return sum
}

func (s *Service) count(clientID string, change func(*Usage)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.usage == nil {
		s.usage = map[string]*Usage{}
	}
	if s.usage[clientID] == nil {
		s.usage[clientID] = &Usage{Bytes: map[kmsg.Key]int{}}
	}
	change(s.usage[clientID])
}

// countConnection counts a connection, given its first request, until the returned function is called.
func (s *Service) countConnection(request []byte) (closed func()) {
	_, clientID, _ := parseRequest(request) // An invalid request ends the connection.
	s.count(clientID, func(u *Usage) {
		u.Open++
		u.Opened++
	})
	return func() { s.count(clientID, func(u *Usage) { u.Open-- }) }
}
