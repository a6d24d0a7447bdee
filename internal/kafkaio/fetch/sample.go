package fetch

import (
	"context"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
)

const (
	// windowBytes is the first fetch size of a Window. It holds a full batch of the Java client.
	windowBytes = 16 << 10
	// sampleBytes is how much the windows of one request ask for together, and how much of one is decoded at a time.
	sampleBytes = windowBytes << 7
)

var sampleBuffers decodePool

// Window is a short range of offsets that Sample reads.
type Window struct {
	connection.TopicPartition
	From, Below int64

	growth int // how often its fetch size was doubled
}

func (w Window) bytes() int32 { return windowBytes << w.growth }

// Sample calls each for the first committed records of windows in different partitions, which share requests. It reads on in a
// window while each returns true. A record is valid only during the call, and one response is in memory at a time.
// limit bounds a decompressed batch. Sample returns an error if the broker does not answer.
func (c Conn) Sample(ctx context.Context, windows []Window, limit int64, each func(*delay.Record) (more bool),
	failed func(connection.TopicPartition, error),
) error {
	for len(windows) > 0 {
		req, n := sampleRequest(windows)
		resp, err := c.fetch(ctx, connection.RequestTimeout, req)
		if err != nil {
			return err
		}
		refused := resp.ThrottleTime > 0 && len(resp.Blocks) == 0
		if refused && c.SharesQuota() {
			return c.BorrowForFetch(ctx, connection.RequestTimeout, func(ctx context.Context, other *connection.Conn) error {
				return Conn{other}.Sample(ctx, windows, limit, each, failed)
			})
		}
		if refused {
			continue // The connection waits out the throttle time.
		}
		for _, w := range windows[:n] {
			more, err := w.read(resp.partition(w.Topic, w.Partition), limit, each)
			if err != nil {
				failed(w.TopicPartition, err)
			} else if more {
				windows = append(windows, w)
			}
		}
		windows = windows[n:]
	}
	return nil
}

// sampleRequest returns a request for the first n windows.
func sampleRequest(windows []Window) (req *sarama.FetchRequest, n int) {
	req = newFetchRequest(sarama.ReadCommitted, 0, 2*sampleBytes) // The first batch may exceed its window's size.
	for room := int32(sampleBytes); n < len(windows) && windows[n].bytes() <= room; n++ {
		w := windows[n]
		req.AddBlock(w.Topic, w.Partition, w.From, w.bytes(), -1)
		room -= w.bytes()
	}
	return req, n
}

// read passes on a window's part of a response, and prepares its next fetch.
func (w *Window) read(part *partitionData, limit int64, each func(*delay.Record) bool) (more bool, err error) {
	if part == nil {
		return false, sarama.ErrIncompleteResponse
	}
	defer part.release()
	if err := connection.CodeError(part.Err); err != nil {
		return false, err
	}
	inWindow := func(first, _ int64) bool { return first < w.Below }
	into := sampleBuffers.get()
	defer sampleBuffers.put(into)
	p := decodeInto(into, w.Topic, w.Partition, w.From, part.withLimit(limit), inWindow, sampleBytes)
	if alone := w.bytes() == sampleBytes; alone && p.next == w.From && p.err == nil {
		return false, errWithheld
	}
	more = true
	for i := range p.records {
		more = each(&p.records[i])
	}
	w.From = p.next
	if w.bytes() < sampleBytes { // A batch that exceeds the size is left out, unless it is the response's first.
		w.growth++
	}
	return more && w.From < w.Below, p.err
}
