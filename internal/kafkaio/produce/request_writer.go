package produce

import (
	"fmt"
	"io"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio/connection"
)

// requestWriter writes produce requests, on one goroutine for each connection. It has no
// mutable state, and reports to the brokerTable only through the inbox.
type requestWriter struct {
	*loopEnv
	brokers   *brokerTable
	handshake time.Duration // timeout for opening a connection
}

func newRequestWriter(env *loopEnv, brokers *brokerTable) *requestWriter {
	return &requestWriter{
		loopEnv: env, brokers: brokers,
		handshake: min(connection.DialTimeout, env.config.Net.ReadTimeout*4/5),
	}
}

func (w *requestWriter) runConn(c *conn) {
	err := c.link.Open(w.handshake)
	if err == nil {
		w.metrics.connections.Inc()
		defer w.metrics.connections.Dec()
	}
	w.inbox.post(func(now time.Time) { w.brokers.handleOpen(c, err, now) })
	for open := true; open; {
		select {
		case r := <-c.requests:
			w.transmit(c, r)
		case <-c.quit:
			open = false
		}
	}
	c.link.Close()
	// Drain the queued requests, so that each gets a result. The event loop adds none after it has closed quit.
	for len(c.requests) > 0 {
		w.transmit(c, <-c.requests)
	}
}

// transmit writes one produce request, and reports its result to the event loop exactly once. sarama gets a request without
// topics, and the socket adds the batches. sarama has written the request, on this goroutine, when AsyncProduce returns.
func (w *requestWriter) transmit(c *conn, r *request) {
	faultBeforeWrite(w.ctx)
	if !r.state.CompareAndSwap(requestWaiting, requestTaken) {
		return
	}
	if r.alone && c.link.PeerClosed() {
		w.postResponse(r, response{err: io.EOF})
		return
	}
	c.socket.parts = r.parts
	before := c.link.BytesWritten()
	err := c.link.Broker.AsyncProduce(w.emptyRequest(), func(resp *sarama.ProduceResponse, err error) {
		if resp != nil && resp.ThrottleTime > 0 {
			now := time.Now()
			c.socket.mute(now.Add(resp.ThrottleTime))
			w.throttling.Observe(c.link.Addr, resp.ThrottleTime, now)
		}
		w.postResponse(r, response{resp: resp, err: err, written: true})
	})
	c.socket.parts = nil
	if refused := c.link.ReauthenticationError(err); refused != nil {
		w.postResponse(r, response{err: refused})
	} else if err != nil {
		w.postResponse(r, response{err: err, written: c.link.BytesWritten() != before})
	}
}

func (w *requestWriter) postResponse(r *request, a response) {
	if a.err != nil && !a.written {
		a.err = fmt.Errorf("%w: %w", errNotSent, a.err)
	}
	w.inbox.post(func(now time.Time) { w.brokers.handleResponse(r, a, now) })
}

func (w *requestWriter) emptyRequest() *sarama.ProduceRequest {
	req := &sarama.ProduceRequest{
		RequiredAcks: sarama.WaitForAll,
		Timeout:      int32(w.opts.RequestTimeout / time.Millisecond),
		Version:      produceVersion(w.config.Version),
	}
	if w.transaction != nil {
		req.TransactionalID = &w.transaction.id
	}
	return req
}

// produceVersion is the newest Produce version for the configured protocol. A broker may lower it.
func produceVersion(v sarama.KafkaVersion) int16 {
	switch {
	case v.IsAtLeast(sarama.V2_8_0_0):
		return 9
	case v.IsAtLeast(sarama.V2_4_0_0):
		return 8
	case v.IsAtLeast(sarama.V2_1_0_0):
		return 7
	default:
		return 3
	}
}
