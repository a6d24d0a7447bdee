package devbroker

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	sizeBytes      = 4
	requestHeader  = sizeBytes + 8 // then come the key, the version and the correlation id
	responseHeader = sizeBytes + 4 // then comes the correlation id
)

// localConn is a connection on which responses give the connection's own address as the broker's. kfake has one address for
// all clients, and its hooks see neither a request's connection nor its response.
type localConn struct {
	net.Conn

	in     *bufio.Reader
	unread int // bytes left of the current request

	mu       sync.Mutex               // guards expected
	expected map[uint32]kmsg.Response // by correlation id, the responses that have an address
}

func newLocalConn(c net.Conn) net.Conn {
	return &localConn{Conn: c, in: bufio.NewReader(c), expected: map[uint32]kmsg.Response{}}
}

// Read passes requests on unchanged, and notes those that ask for an address.
func (c *localConn) Read(p []byte) (int, error) {
	if c.unread == 0 {
		header, err := c.in.Peek(requestHeader)
		if err != nil {
			return 0, err
		}
		c.unread = sizeBytes + int(binary.BigEndian.Uint32(header))
		c.expect(header[sizeBytes:])
	}
	n, err := c.in.Read(p[:min(len(p), c.unread)])
	c.unread -= n
	return n, err
}

func (c *localConn) expect(header []byte) {
	key := kmsg.Key(binary.BigEndian.Uint16(header))
	if key != kmsg.Metadata && key != kmsg.FindCoordinator && key != kmsg.DescribeCluster {
		return
	}
	response := key.Response()
	response.SetVersion(int16(binary.BigEndian.Uint16(header[2:])))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expected[binary.BigEndian.Uint32(header[4:])] = response
}

// Write sends one response. kfake writes each with a single call.
func (c *localConn) Write(p []byte) (int, error) {
	id := binary.BigEndian.Uint32(p[sizeBytes:])
	c.mu.Lock()
	response := c.expected[id]
	delete(c.expected, id)
	c.mu.Unlock()
	if response == nil {
		return c.Conn.Write(p)
	}
	body := responseHeader
	if response.IsFlexible() {
		body++ // the header's empty list of tagged fields
	}
	if err := response.ReadFrom(p[body:]); err != nil {
		return 0, fmt.Errorf("read the broker's own response: %w", err)
	}
	setAddress(response, c.LocalAddr().(*net.TCPAddr))
	out := response.AppendTo(p[:body:body])
	binary.BigEndian.PutUint32(out, uint32(len(out)-sizeBytes))
	if _, err := c.Conn.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}

func setAddress(response kmsg.Response, to *net.TCPAddr) {
	host := to.IP.String()
	port := int32(to.Port)
	switch r := response.(type) {
	case *kmsg.MetadataResponse:
		for i := range r.Brokers {
			r.Brokers[i].Host, r.Brokers[i].Port = host, port
		}
	case *kmsg.DescribeClusterResponse:
		for i := range r.Brokers {
			r.Brokers[i].Host, r.Brokers[i].Port = host, port
		}
	case *kmsg.FindCoordinatorResponse:
		r.Host, r.Port = host, port
		for i := range r.Coordinators {
			r.Coordinators[i].Host, r.Coordinators[i].Port = host, port
		}
	}
}
