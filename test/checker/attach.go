package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// useTopics sets LogAppendTime on the existing target and dead-letter topics, because the checker takes a record's append time
// as its delivery time.
func (r *run) useTopics(ctx context.Context) error {
	set := []kadm.AlterConfig{{Name: "message.timestamp.type", Value: new("LogAppendTime")}}
	altered, err := kadm.NewClient(r.client).AlterTopicConfigs(ctx, set, r.target(0), r.deadLetters())
	for _, topic := range altered {
		err = errors.Join(err, topic.Err)
	}
	if err != nil {
		return fmt.Errorf("set LogAppendTime on %s and %s: %w", r.target(0), r.deadLetters(), err)
	}
	return nil
}

// follow records the kills that the checker's parent process injects (flag -attach). It prints "attached" to tell the parent to
// begin. Then it reads times in epoch ms until EOF, one a line: just before each kill, and just after it.
func (r *run) follow(in io.Reader, out io.Writer) error {
	defer r.detached.Store(true)
	fmt.Fprintln(out, "attached")
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		ms, err := strconv.ParseInt(lines.Text(), 10, 64)
		if err != nil {
			return fmt.Errorf("read the time of a kill, in epoch ms: %w", err)
		}
		r.kills = append(r.kills, time.UnixMilli(ms))
		r.faults.note(&r.faults.Kills, "SIGKILL at %s", clock(ms))
	}
	return lines.Err()
}
