package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
)

// watchingStandbys is how many members without partitions watch the others under fast failover.
const watchingStandbys = 2

// wireTraffic counts requests, and their bytes and their responses' by type.
type wireTraffic struct {
	requests float64
	bytes    map[kmsg.Key]float64
}

func trafficOf(u testkafka.Usage) wireTraffic {
	t := wireTraffic{requests: float64(u.Requests), bytes: map[kmsg.Key]float64{}}
	for key, n := range u.Bytes {
		t.bytes[key] = float64(n)
	}
	return t
}

// plus returns t + factor * other.
func (t wireTraffic) plus(factor float64, other wireTraffic) wireTraffic {
	result := wireTraffic{requests: t.requests + factor*other.requests, bytes: map[kmsg.Key]float64{}}
	maps.Copy(result.bytes, t.bytes)
	for key, n := range other.bytes {
		result.bytes[key] += factor * n
	}
	return result
}

func (t wireTraffic) size() (bytes float64) {
	for _, n := range t.bytes {
		bytes += n
	}
	return bytes
}

// String lists the bytes of each type of request, the largest first.
func (t wireTraffic) String() string {
	parts := []string{fmt.Sprintf("%.0f requests, %.0f B", t.requests, t.size())}
	for _, key := range slices.SortedFunc(maps.Keys(t.bytes), func(a, b kmsg.Key) int { return cmp.Compare(t.bytes[b], t.bytes[a]) }) {
		if t.bytes[key] >= 1 {
			parts = append(parts, fmt.Sprintf("%s %.0f", key.Name(), t.bytes[key]))
		}
	}
	return strings.Join(parts, ", ")
}

// groupTraffic is the traffic of each member.
type groupTraffic []wireTraffic

// plus returns g + factor * other, member by member.
func (g groupTraffic) plus(factor float64, other groupTraffic) groupTraffic {
	result := make(groupTraffic, max(len(g), len(other)))
	copy(result, g)
	for i, t := range other {
		result[i] = result[i].plus(factor, t)
	}
	return result
}

func (g groupTraffic) total() (all wireTraffic) {
	for _, t := range g {
		all = all.plus(1, t)
	}
	return all
}

// cheapest returns the indexes of the n members with the fewest bytes.
func (g groupTraffic) cheapest(n int) []int {
	indexes := repeat(len(g), func(n int) int { return n - 1 })
	slices.SortFunc(indexes, func(a, b int) int { return cmp.Compare(g[a].size(), g[b].size()) })
	return indexes[:n]
}

func (g groupTraffic) mean(indexes []int) (mean wireTraffic) {
	for _, i := range indexes {
		mean = mean.plus(1/float64(len(indexes)), g[i])
	}
	return mean
}

// steadyAt calculates the idle traffic of a group that further standbys have brought to the given size. A description grows with
// the group, but a standby asks for it as much less often.
func (g groupTraffic) steadyAt(size int, standbys []int) wireTraffic {
	standby := g.mean(standbys)
	working := g.total().plus(-float64(len(standbys)), standby)
	working.bytes[kmsg.DescribeGroups] *= float64(size) / float64(len(g))
	return working.plus(float64(size-len(g)+len(standbys)), standby)
}

// rebalanceAt is like steadyAt for one rebalance, in which every description grows with the group, and so do the leader's requests.
func (g groupTraffic) rebalanceAt(size int, standbys []int) wireTraffic {
	growth := float64(size) / float64(len(g))
	measured := g.total()
	all := measured.plus(float64(size-len(g)), g.mean(standbys))
	all.bytes[kmsg.DescribeGroups] = growth * max(all.bytes[kmsg.DescribeGroups], measured.bytes[kmsg.DescribeGroups])
	for _, key := range []kmsg.Key{kmsg.JoinGroup, kmsg.SyncGroup} {
		all.bytes[key] = growth * measured.bytes[key]
	}
	return all
}
