package testkafka

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ownClientID is the client id of this package's clients.
const ownClientID = "kgo"

// Service has the limits of a managed Kafka service, which Proxy.Play imposes on a plaintext broker. A zero limit is none.
// The limits do not apply to this package's own clients.
type Service struct {
	// TopicSettings lists the settings that a topic can have. Others are refused.
	TopicSettings []string
	// Lacks lists the requests that ApiVersions omits. Sending one closes the connection.
	Lacks             []kmsg.Key
	MaxRequestBytes   int // a larger request closes the connection
	MaxCommitMetadata int
	MinProduceTimeout time.Duration
	// ClosesAt lists requests that close the connection, although ApiVersions has them.
	ClosesAt []kmsg.Key
	// MaxVersions lowers the versions that ApiVersions reports.
	MaxVersions map[kmsg.Key]int16
	// Before, if set, is called with each request. It may delay it, or close its connection by returning an error.
	Before func(kmsg.Request) error
	// ThrottleTime acts like an exceeded request_percentage quota: each response has this throttle time, during which its
	// connection is not read.
	ThrottleTime time.Duration
	// RefusesFetchesOf is a client id whose fetches get only a short throttle time, as when it keeps exceeding a quota.
	RefusesFetchesOf string
	// DropsCommitEpochs removes the leader epoch from each plain offset commit.
	DropsCommitEpochs bool
	// Throttled makes produce requests fail with POLICY_VIOLATION.
	Throttled atomic.Bool
	// FailsNextCommit makes one offset commit fail with an error that clients do not retry.
	FailsNextCommit atomic.Bool

	throttles atomic.Int64

	mu         sync.Mutex // guards the fields below
	violations []string
	usage      map[string]*Usage // by client id
}

// MSKServerless returns the limits of Amazon MSK Serverless, as docs/operate/connecting.md#managed-kafka states them.
func MSKServerless() *Service {
	return &Service{TopicSettings: []string{
		"cleanup.policy", "compression.type", "max.message.bytes", "message.timestamp.type", "retention.bytes", "retention.ms",
	}}
}

// EventHubs returns the limits of Azure Event Hubs, as docs/operate/connecting.md#managed-kafka states them.
func EventHubs() *Service {
	return &Service{Lacks: []kmsg.Key{kmsg.DescribeConfigs}, MaxRequestBytes: 1046528, MaxCommitMetadata: 1024, MinProduceTimeout: 20 * time.Second}
}

// Violations describes the requests that have exceeded a limit. Refused settings do not count: a client cannot know them.
func (s *Service) Violations() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.violations)
}

// Throttles counts the requests that failed because of Throttled.
func (s *Service) Throttles() int64 { return s.throttles.Load() }

func (s *Service) violated(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.violations = append(s.violations, fmt.Sprintf(format, args...))
}

// Play makes the proxy act as a managed service on new connections. The proxy's other faults do not apply to them.
func (p *Proxy) Play(s *Service) { p.service.Store(s) }

// serve passes one request at a time, as a broker does, until either side closes or a request ends the connection.
func (s *Service) serve(client, broker net.Conn) {
	for first := true; ; first = false {
		frame, err := readFrame(client)
		if err != nil {
			return
		}
		if first {
			defer s.countConnection(frame)()
		}
		response, err := s.exchange(frame, broker)
		if err != nil {
			return
		}
		response, muted := s.throttle(frame, response)
		if writeFrame(client, response) != nil {
			return
		}
		time.Sleep(muted)
	}
}

func (s *Service) exchange(frame []byte, broker net.Conn) ([]byte, error) {
	req, clientID, err := parseRequest(frame)
	if err != nil {
		return nil, err
	}
	limited := clientID != ownClientID
	if limited && s.Before != nil {
		if err := s.Before(req); err != nil {
			return nil, err
		}
	}
	if limited {
		if slices.Contains(s.ClosesAt, kmsg.Key(req.Key())) {
			return nil, net.ErrClosed
		}
		tooLarge := s.MaxRequestBytes > 0 && len(frame) > s.MaxRequestBytes
		if tooLarge || slices.Contains(s.Lacks, kmsg.Key(req.Key())) {
			s.violated("%s sent %s of %d bytes", clientID, kmsg.NameForKey(req.Key()), len(frame))
			return nil, net.ErrClosed
		}
		if resp := s.refuse(req, clientID); resp != nil {
			return resp.AppendTo(responseHeader(frame, resp)), nil
		}
	}
	if commit, ok := req.(*kmsg.OffsetCommitRequest); ok && s.DropsCommitEpochs {
		dropEpochs(commit, frame)
	}
	if err := writeFrame(broker, frame); err != nil {
		return nil, err
	}
	response, err := readFrame(broker)
	s.count(clientID, func(u *Usage) { u.add(kmsg.Key(req.Key()), len(frame)+len(response)) })
	if versions, ok := req.ResponseKind().(*kmsg.ApiVersionsResponse); ok && err == nil && limited {
		return s.hideRequests(versions, response), nil
	}
	return response, err
}

// throttle adds ThrottleTime to a response, and returns for how long the connection is muted.
func (s *Service) throttle(request, response []byte) ([]byte, time.Duration) {
	if s.ThrottleTime == 0 {
		return response, 0
	}
	req, clientID, err := parseRequest(request)
	if err != nil || clientID == ownClientID {
		return response, 0
	}
	resp := req.ResponseKind()
	header := responseHeader(request, resp)
	if kmsg.Key(req.Key()) == kmsg.ApiVersions { // Its header is never flexible.
		header = header[:4]
	}
	throttled, ok := resp.(kmsg.SetThrottleResponse)
	if !ok || resp.ReadFrom(response[len(header):]) != nil {
		return response, 0
	}
	throttled.SetThrottle(int32(s.ThrottleTime.Milliseconds()))
	return resp.AppendTo(header), s.ThrottleTime
}

// dropEpochs rewrites the request's frame in place.
func dropEpochs(r *kmsg.OffsetCommitRequest, frame []byte) {
	for _, t := range r.Topics {
		for i := range t.Partitions {
			t.Partitions[i].LeaderEpoch = -1
		}
	}
	body := r.AppendTo(nil)
	copy(frame[len(frame)-len(body):], body)
}

// refuse returns the service's own response to a request that it does not pass on, or nil.
func (s *Service) refuse(req kmsg.Request, clientID string) kmsg.Response {
	switch r := req.(type) {
	case *kmsg.CreateTopicsRequest:
		return s.refuseTopic(r)
	case *kmsg.IncrementalAlterConfigsRequest:
		return s.refuseChange(r)
	case *kmsg.OffsetCommitRequest:
		return s.refuseCommit(r)
	case *kmsg.FetchRequest:
		if clientID != "" && clientID == s.RefusesFetchesOf {
			return &kmsg.FetchResponse{Version: r.Version, ThrottleMillis: 10}
		}
	case *kmsg.ProduceRequest:
		if timeout := time.Duration(r.TimeoutMillis) * time.Millisecond; timeout < s.MinProduceTimeout {
			s.violated("%s sent Produce with a timeout of %v", clientID, timeout)
			return failProduce(r, kerr.InvalidRequest)
		}
		if s.Throttled.Load() {
			s.throttles.Add(1)
			return failProduce(r, kerr.PolicyViolation)
		}
	}
	return nil
}

func (s *Service) allows(setting string) bool {
	return s.TopicSettings == nil || slices.Contains(s.TopicSettings, setting)
}

func (s *Service) refuseTopic(r *kmsg.CreateTopicsRequest) kmsg.Response {
	topic := r.Topics[0]
	for _, c := range topic.Configs {
		if !s.allows(c.Name) {
			resp := r.ResponseKind().(*kmsg.CreateTopicsResponse)
			resp.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: topic.Topic, ErrorCode: kerr.InvalidConfig.Code, ErrorMessage: new(c.Name + " cannot be set")}}
			return resp
		}
	}
	return nil
}

func (s *Service) refuseChange(r *kmsg.IncrementalAlterConfigsRequest) kmsg.Response {
	topic := r.Resources[0]
	for _, c := range topic.Configs {
		if !s.allows(c.Name) {
			resp := r.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
			resp.Resources = []kmsg.IncrementalAlterConfigsResponseResource{{
				ResourceType: topic.ResourceType, ResourceName: topic.ResourceName, ErrorCode: kerr.InvalidConfig.Code, ErrorMessage: new(c.Name + " cannot be set"),
			}}
			return resp
		}
	}
	return nil
}

func (s *Service) refuseCommit(r *kmsg.OffsetCommitRequest) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.OffsetCommitResponse)
	longest := 0
	for _, t := range r.Topics {
		refused := kmsg.OffsetCommitResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			if p.Metadata != nil {
				longest = max(longest, len(*p.Metadata))
			}
			refused.Partitions = append(refused.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: kerr.OffsetMetadataTooLarge.Code})
		}
		resp.Topics = append(resp.Topics, refused)
	}
	if s.FailsNextCommit.Swap(false) {
		return resp
	}
	if s.MaxCommitMetadata == 0 || longest <= s.MaxCommitMetadata {
		return nil
	}
	s.violated("group %s committed %d bytes of metadata", r.Group, longest)
	return resp
}

func failProduce(r *kmsg.ProduceRequest, code *kerr.Error) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.ProduceResponse)
	for _, t := range r.Topics {
		failed := kmsg.ProduceResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			partition := kmsg.NewProduceResponseTopicPartition()
			partition.Partition, partition.ErrorCode, partition.BaseOffset = p.Partition, code.Code, -1
			failed.Partitions = append(failed.Partitions, partition)
		}
		resp.Topics = append(resp.Topics, failed)
	}
	return resp
}

// hideRequests removes the requests that the service lacks from the broker's ApiVersions response.
func (s *Service) hideRequests(resp *kmsg.ApiVersionsResponse, frame []byte) []byte {
	if resp.ReadFrom(frame[4:]) != nil || resp.ErrorCode != 0 {
		return frame
	}
	resp.ApiKeys = slices.DeleteFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return slices.Contains(s.Lacks, kmsg.Key(k.ApiKey)) })
	for i, k := range resp.ApiKeys {
		if highest, ok := s.MaxVersions[kmsg.Key(k.ApiKey)]; ok {
			resp.ApiKeys[i].MaxVersion = min(k.MaxVersion, highest)
		}
	}
	return resp.AppendTo(slices.Clone(frame[:4]))
}

// responseHeader returns the request's correlation id and, for a flexible version, empty tags.
func responseHeader(request []byte, resp kmsg.Response) []byte {
	header := slices.Clone(request[4:8])
	if resp.IsFlexible() {
		header = append(header, 0)
	}
	return header
}

func parseRequest(frame []byte) (req kmsg.Request, clientID string, err error) {
	r := kbin.Reader{Src: frame}
	key := r.Int16()
	if req = kmsg.RequestForKey(key); req == nil {
		return nil, "", fmt.Errorf("unknown request %d", key)
	}
	req.SetVersion(r.Int16())
	r.Int32() // the correlation id
	if id := r.NullableString(); id != nil {
		clientID = *id
	}
	if req.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	return req, clientID, req.ReadFrom(r.Src)
}

func readFrame(from io.Reader) ([]byte, error) {
	var size uint32
	if err := binary.Read(from, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	frame := make([]byte, size)
	_, err := io.ReadFull(from, frame)
	return frame, err
}

func writeFrame(to io.Writer, frame []byte) error {
	_, err := to.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...))
	return err
}
