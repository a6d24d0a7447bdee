package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"time"
)

// find looks for single keys in a log of named records, which grows from the small size to the large one.
func (b *bench) find(ctx context.Context) error {
	topics, remove, err := b.cluster.createAll(ctx, "delay", "target")
	if err != nil {
		return err
	}
	defer remove()
	p := b.place(&process{brokers: b.cluster.brokers, source: topics[0], budget: tightBudget})
	if err := p.configure(); err != nil {
		return err
	}
	r := recipe{target: topics[1], due: time.Now().Add(farAhead).UnixMilli, named: true}
	written := 0
	for _, n := range []int{b.o.records, b.o.far} {
		if n <= written {
			continue
		}
		b.say("find among %d records", n)
		if _, err := b.loadFrom(ctx, p.source, written, n-written, r); err != nil {
			return err
		}
		written = n
		if err := b.findAmong(ctx, p, n); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) findAmong(ctx context.Context, p *process, n int) error {
	var found, plain []float64
	for run := range b.o.few() {
		var reread time.Duration
		if err := b.reread(ctx, p.source, n, &reread); err != nil {
			return err
		}
		took, err := findKey(ctx, p, string(appendKey(nil, rand.N(n))), patience(n))
		if err != nil {
			return err
		}
		b.say("  %d of %d: found in %v; a plain re-read %v", run+1, b.o.few(), took.Round(time.Millisecond), reread.Round(time.Millisecond))
		found, plain = append(found, took.Seconds()), append(plain, reread.Seconds())
	}
	over := ratio(found, plain)
	b.report.judge(goalFind, figure{
		Name: fmt.Sprintf("pending list --key: time with %s pending / plain read", short(n)), Value: over,
		Text: fmt.Sprintf("%.2f (%.2f s against %.2f s)", over, median(found), median(plain)), Runs: found, Beside: plain,
		Note: "All records are named. Each run looks for another random key.",
	})
	return nil
}

// findKey times the command, and fails unless it lists exactly the record with that key.
func findKey(ctx context.Context, p *process, key string, timeout time.Duration) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began := time.Now()
	out, err := p.command(ctx, "pending", "list", "--key", key, "-o", "json")
	took := time.Since(began)
	if err != nil {
		return 0, err
	}
	var answer struct {
		Records []struct {
			Key string `json:"key"`
		} `json:"records"`
	}
	if err := json.Unmarshal(out, &answer); err != nil {
		return 0, fmt.Errorf("find %s: %w", key, err)
	}
	if len(answer.Records) != 1 || answer.Records[0].Key != key {
		return 0, fmt.Errorf("find %s: want that one record, got %s", key, out)
	}
	return took, nil
}
