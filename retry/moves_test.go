package retry

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// rebalance reassigns the partitions as a group does: all members release, and then each joins the next
// generation.
func (k *cluster) rebalance(members []*service, patience time.Duration, partitions int, draw func(int) int) {
	var wg sync.WaitGroup
	for _, s := range members {
		wg.Go(func() { s.release(patience) })
	}
	wg.Wait()
	for _, s := range members {
		s.c.Quiesce(context.Background())
	}
	claims := make([][]kafkaio.Claim, len(members))
	k.mu.Lock()
	k.generation++
	for p := range partitions {
		at := topicPartition{"orders", int32(p)}
		claim := kafkaio.Claim{Topic: "orders", Partition: int32(p), TopicID: offset.TopicID{1}, Committed: -1}
		if c, ok := k.commits[at]; ok {
			claim.Committed, claim.Metadata = c.Offset, c.Metadata
		}
		to := draw(len(members))
		claims[to] = append(claims[to], claim)
	}
	generation := k.generation
	k.mu.Unlock()
	for i, s := range members {
		s.assign(generation, claims[i])
	}
}

// Members join, stop and crash during rebalances, and the fake cluster checks every commit.
func TestRebalancesLoseNothing(t *testing.T) {
	r := newRand(t)
	for _, exactly := range []bool{false, true} {
		for range 15 {
			o := options()
			o.ExactlyOnce, o.Workers, o.KeepOrder = exactly, 1+r.IntN(4), r.IntN(3) == 0
			o.HandlerTimeout, o.HandlerGrace, o.StopTimeout = 2*time.Second, time.Second, 4*time.Second
			seed := r.Uint64()
			bubble(t, func(t *testing.T, k *cluster) { moves(t, k, o, rand.New(rand.NewPCG(seed, seed))) })
		}
	}
}

func moves(t *testing.T, k *cluster, o ConsumerOptions, r *rand.Rand) {
	const partitions = 3
	var mu sync.Mutex // guards r, which the handlers use too
	draw := func(n int) int {
		mu.Lock()
		defer mu.Unlock()
		return r.IntN(n)
	}
	handler := func(ctx context.Context, _ *delay.Record) error {
		switch draw(20) {
		case 0, 1:
			return errDown
		case 2:
			return Permanent(errDown)
		case 3, 4:
			select {
			case <-time.After(time.Duration(1+draw(3000)) * time.Millisecond):
			case <-ctx.Done():
				return ctx.Err()
			}
		case 5:
			<-time.After(time.Duration(1+draw(3000)) * time.Millisecond)
		}
		return nil
	}
	k.refuse = func(delay.Outgoing) error {
		if draw(10) == 0 {
			return errors.New("no leader")
		}
		return nil
	}
	members := []*service{k.start(o, handler)}
	var stops sync.WaitGroup
	for range 30 {
		for range draw(60) {
			k.append("orders", int32(draw(partitions)), []string{"a", "b", "c", ""}[draw(4)])
		}
		if len(members) < 3 {
			members = append(members, k.start(o, handler))
		}
		if i := draw(2 * len(members)); i < len(members) && len(members) > 1 {
			s := members[i]
			if draw(3) == 0 {
				s.kill()
				members = slices.Delete(members, i, i+1)
			} else {
				stopped := make(chan struct{})
				stops.Go(func() {
					defer close(stopped)
					<-time.After(time.Duration(1+draw(1000)) * time.Millisecond)
					s.c.Drain(context.Background())
				})
				k.rebalance(members, time.Duration(draw(2000))*time.Millisecond, partitions, draw)
				<-stopped
				s.release(0)
				s.c.Close()
				members = slices.Delete(members, i, i+1)
			}
		}
		k.rebalance(members, time.Duration(draw(2000))*time.Millisecond, partitions, draw)
		after(time.Duration(draw(3000)) * time.Millisecond)
	}
	stops.Wait()
	k.set(func(k *cluster) { k.refuse = nil })
	after(10 * time.Minute)
	for _, s := range members {
		s.stop()
	}
	after(10 * time.Second) // let abandoned handlers return
	for p := range partitions {
		require.Equal(t, max(int64(len(k.logs[topicPartition{"orders", int32(p)}])), 0), max(k.committed("orders", int32(p)), 0), strconv.Itoa(p))
	}
	if !o.ExactlyOnce {
		return
	}
	seen := map[string]bool{}
	for _, topic := range []string{"orders-retry", "orders-dlq"} {
		for _, rec := range k.in(topic) {
			at := header(rec.Headers, "original-partition") + "/" + header(rec.Headers, "original-offset")
			require.False(t, seen[at], "record %s was handed over twice", at)
			seen[at] = true
		}
	}
}

// Without crashes or slow handlers, rebalances must not cause any record to be handled twice. In every other run, dead letters
// wait for their topic and pin the committed offsets, so that only the metadata shows what another member has done.
func TestCleanRebalancesRepeatNothing(t *testing.T) {
	r := newRand(t)
	for i := range 30 {
		o := options()
		o.ExactlyOnce, o.Workers, o.QuickAttempts = r.IntN(2) == 0, 1+r.IntN(4), 1
		seed := r.Uint64()
		bubble(t, func(t *testing.T, k *cluster) { orderly(t, k, o, i%2 == 0, rand.New(rand.NewPCG(seed, seed))) })
	}
}

func orderly(t *testing.T, k *cluster, o ConsumerOptions, pinned bool, r *rand.Rand) {
	const partitions = 3
	var mu sync.Mutex // guards the variables below
	calls := map[string]int{}
	draw := func(n int) int {
		mu.Lock()
		defer mu.Unlock()
		return r.IntN(n)
	}
	handler := func(_ context.Context, rec *delay.Record) error {
		if string(rec.Key) == "pin" {
			return Permanent(errDown) // It is not counted, because it stays incomplete and each new owner handles it.
		}
		mu.Lock()
		calls[itoa(int(rec.Partition))+"/"+itoa(int(rec.Offset))]++
		mu.Unlock()
		if draw(10) == 0 {
			<-time.After(time.Duration(1+draw(4500)) * time.Millisecond) // shorter than the rebalance waits
		}
		if draw(10) == 0 {
			return errDown
		}
		return nil
	}
	if pinned {
		k.refuse = refuseDeadLetters
		for p := range int32(partitions) {
			k.append("orders", p, "pin")
		}
	}
	var members []*service
	for range 20 {
		for range draw(40) {
			k.append("orders", int32(draw(partitions)), []string{"a", "b", "c", ""}[draw(4)])
		}
		for len(members) < 2 {
			members = append(members, k.start(o, handler))
		}
		switch draw(5) {
		case 0, 1:
			k.rebalance(members, 5*time.Second, partitions, draw)
		case 2:
			// The first member misses a generation, so it still has the state of its partitions when it returns.
			members[0].release(5 * time.Second)
			members[0].c.Quiesce(context.Background())
			k.rebalance(members[1:], 5*time.Second, partitions, draw)
			after(time.Duration(1+draw(3000)) * time.Millisecond)
			k.rebalance(members, 5*time.Second, partitions, draw)
		default:
			s := members[0]
			stopped := make(chan struct{})
			go func() {
				defer close(stopped)
				<-time.After(time.Duration(1+draw(3000)) * time.Millisecond)
				s.c.Drain(context.Background())
			}()
			k.rebalance(members, 5*time.Second, partitions, draw)
			<-stopped
			s.release(5 * time.Second)
			s.c.Close()
			members = members[1:]
			k.rebalance(members, 5*time.Second, partitions, draw)
		}
		after(time.Duration(draw(3000)) * time.Millisecond)
	}
	k.set(func(k *cluster) { k.refuse = nil })
	after(10 * time.Minute)
	for _, s := range members {
		s.stop()
	}
	for at, n := range calls {
		require.Equal(t, 1, n, at)
	}
	for p := range int32(partitions) {
		require.Len(t, k.logs[topicPartition{"orders", p}], int(k.committed("orders", p)))
	}
}

func refuseDeadLetters(rec delay.Outgoing) error {
	if rec.Topic == "orders-dlq" {
		return errors.New("no such topic")
	}
	return nil
}

// A pending record keeps the committed offset at 0 while the partition goes to a second member and returns.
func TestPartitionThatReturnsAtSameOffsetRepeatsOnlyPendingRecord(t *testing.T) {
	for name, tt := range map[string]struct {
		revoked    bool  // the first member learns that it has lost the partition
		commitErr  error // what the first member's commits get
		maxCrashes int   // changes how a commit names its writer
	}{
		"revoked":                             {revoked: true},
		"missed a generation":                 {},
		"missed a generation, with no commit": {commitErr: errDown},
		"missed a generation, MaxCrashes":     {maxCrashes: 2},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, k *cluster) {
				k.refuse = refuseDeadLetters
				o := options()
				o.MaxCrashes = tt.maxCrashes
				handler := failing("pin", Permanent(errDown))
				first, second := k.start(o, handler), k.start(o, handler)
				defer first.stop()
				defer second.stop()
				if tt.maxCrashes > 0 {
					second.c.nonce = first.c.nonce ^ 1 // A mark has only 16 bits of the nonce, which could be equal by chance.
				}
				k.append("orders", 0, "pin", "a")
				second.join(0)
				after(2 * time.Second)
				second.release(time.Second)
				second.join()

				k.set(func(k *cluster) { k.deaf = tt.commitErr })
				first.join(0)
				after(2 * time.Second)
				first.release(time.Second)
				first.c.Quiesce(context.Background())
				if tt.revoked {
					first.join()
				}
				k.set(func(k *cluster) { k.deaf = nil })

				second.join(0)
				k.append("orders", 0, "b", "c")
				after(2 * time.Second)
				require.Contains(t, second.called(), "orders/0/3")
				// The first member gets the last periodic commit, which has the crash mark of MaxCrashes.
				second.join()
				require.Zero(t, k.committed("orders", 0))

				first.join(0)
				k.append("orders", 0, "d")
				after(2 * time.Second)
				require.Equal(t, []string{"orders/0/0", "orders/0/0", "orders/0/4"}, first.called())
			})
		})
	}
}
