package produce

import "net"

// socket is what sarama reads and writes on a produce connection.
type socket struct {
	net.Conn
	maxRequest int // bytes; 0: no limit
}

func (s *socket) attach(conn net.Conn) net.Conn {
	s.Conn = conn
	return s
}

// Write gets one whole request. Only here is its compressed size known. sarama keeps the connection
// usable if nothing was written.
func (s *socket) Write(request []byte) (int, error) {
	if s.maxRequest > 0 && len(request) > s.maxRequest {
		return 0, requestSizeError{len(request), s.maxRequest}
	}
	return s.Conn.Write(request)
}
