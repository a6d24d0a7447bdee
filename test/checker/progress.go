package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// awaitProgress waits until the schedulers own at least n partitions, and have loaded their progress.
// It returns "" on success, and on timeout a message with what /v1/status showed.
func (r *run) awaitProgress(ctx context.Context, n int) (why string) {
	var kinds map[string]int
	if r.o.attach != "" || await(ctx, readyWait, func() bool {
		kinds = map[string]int{}
		for _, p := range r.procs {
			var status struct{ Partitions []struct{ Progress string } }
			if page, err := p.get("/v1/status"); err != nil || json.Unmarshal([]byte(page), &status) != nil {
				return false
			}
			for _, owned := range status.Partitions {
				kinds[owned.Progress]++
			}
		}
		return len(kinds) == 1 && kinds["exact"] >= n
	}) {
		return ""
	}
	return fmt.Sprintf("the progress of the partitions is %v, and should be exact", kinds)
}

// progressRecords counts the records in the group's progress topic, except those that members write only to test the topic.
func (r *run) progressRecords(ctx context.Context) (n int, err error) {
	if r.o.attach != "" {
		return 0, nil
	}
	topics := []string{"__" + r.groupID() + "-progress"}
	ends, err := r.ends(ctx, topics)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, readWait)
	defer cancel()
	err = r.consume(ctx, topics, func(rec *kgo.Record) {
		if p := (topicPartition{rec.Topic, rec.Partition}); rec.Offset+1 >= ends[p] {
			delete(ends, p)
		}
		if !bytes.HasPrefix(rec.Key, []byte("probe-")) {
			n++
		}
	}, func() bool { return len(ends) == 0 })
	return n, err
}
