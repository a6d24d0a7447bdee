package devbroker

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"maps"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	sizeBytes      = 4
	requestHeader  = sizeBytes + 8 // then come the key, the version and the correlation id
	responseHeader = sizeBytes + 4 // then comes the correlation id
)

// conn is a client's connection, on which some of kfake's responses are corrected. kfake's hooks see neither a request's
// connection nor its response.
type conn struct {
	net.Conn

	// local makes responses give the connection's own address as the broker's. kfake has one address for all clients.
	local bool

	appendTimes *appendTimes

	in     *bufio.Reader
	unread int // bytes left of the current request

	mu       sync.Mutex               // guards expected
	expected map[uint32]kmsg.Response // by correlation id, the responses to correct
}

func (l *listener) newConn(c net.Conn, local bool) net.Conn {
	return &conn{Conn: c, local: local, appendTimes: &l.appendTimes, in: bufio.NewReader(c), expected: map[uint32]kmsg.Response{}}
}

// Read passes requests on unchanged, and notes those whose responses need a correction.
func (c *conn) Read(p []byte) (int, error) {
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

func (c *conn) expect(header []byte) {
	key := kmsg.Key(binary.BigEndian.Uint16(header))
	if !c.corrects(key) {
		return
	}
	response := key.Response()
	response.SetVersion(int16(binary.BigEndian.Uint16(header[2:])))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expected[binary.BigEndian.Uint32(header[4:])] = response
}

func (c *conn) corrects(key kmsg.Key) bool {
	switch key {
	case kmsg.CreateTopics, kmsg.DescribeTopicPartitions, kmsg.Produce, kmsg.Fetch:
		return true
	case kmsg.Metadata, kmsg.FindCoordinator, kmsg.DescribeCluster:
		return c.local
	default:
		return false
	}
}

// Write sends one response. kfake writes each with a single call.
func (c *conn) Write(p []byte) (int, error) {
	id := binary.BigEndian.Uint32(p[sizeBytes:])
	c.mu.Lock()
	response := c.expected[id]
	// Responses come in order, so any earlier request gets none: it is a Produce with acks=0.
	maps.DeleteFunc(c.expected, func(other uint32, _ kmsg.Response) bool { return int32(other-id) <= 0 })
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
	fillForJava(response)
	c.addAppendTimes(response)
	out := response.AppendTo(p[:body:body])
	binary.BigEndian.PutUint32(out, uint32(len(out)-sizeBytes))
	if _, err := c.Conn.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (c *conn) addAppendTimes(response kmsg.Response) {
	switch r := response.(type) {
	case *kmsg.ProduceResponse:
		c.appendTimes.report(r)
	case *kmsg.FetchResponse:
		for _, topic := range r.Topics {
			for i := range topic.Partitions {
				showAppendTime(topic.Partitions[i].RecordBatches)
			}
		}
	}
}

func setAddress(response kmsg.Response, to *net.TCPAddr) {
	host := to.IP.String()
	port := int32(to.Port)
	switch r := response.(type) {
	case *kmsg.MetadataResponse:
		for i := range r.Brokers {
			r.Brokers[i].Host = host
			r.Brokers[i].Port = port
		}
	case *kmsg.DescribeClusterResponse:
		for i := range r.Brokers {
			r.Brokers[i].Host = host
			r.Brokers[i].Port = port
		}
	case *kmsg.FindCoordinatorResponse:
		r.Host = host
		r.Port = port
		for i := range r.Coordinators {
			r.Coordinators[i].Host = host
			r.Coordinators[i].Port = port
		}
	}
}

// fillForJava sets the fields that Kafka always sets and kfake does not. Java's admin client, and so Kafka Streams, throws on
// the config source -1 and on a null list of eligible leaders.
func fillForJava(response kmsg.Response) {
	switch r := response.(type) {
	case *kmsg.CreateTopicsResponse:
		for _, topic := range r.Topics {
			for i := range topic.Configs { // kfake lists only those of the request.
				topic.Configs[i].Source = int8(kmsg.ConfigSourceDynamicTopicConfig)
			}
		}
	case *kmsg.DescribeTopicPartitionsResponse:
		for _, topic := range r.Topics {
			for i := range topic.Partitions {
				topic.Partitions[i].EligibleLeaderReplicas = []int32{}
				topic.Partitions[i].LastKnownELR = []int32{}
			}
		}
	}
}
