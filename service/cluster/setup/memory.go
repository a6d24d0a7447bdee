package setup

import (
	"os"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/maxprocs"
)

// fixedMemory is the memory that every process needs for code, stacks, connections and garbage collector
// headroom.
const fixedMemory = 80 << 20

// outsideHeap is the memory that the Go runtime's memory limit does not cover: about 42 MiB of the executable's pages, and what is
// allocated beyond the limit while a collection runs. LimitMemory sets that limit to the process's expected peak minus outsideHeap.
const outsideHeap = 48 << 20

// dlqMemory is the memory for the DLQ service's fetch responses, buffered incidents and store.
const dlqMemory = 96 << 20

// These constants estimate the memory for recurring schedules. scheduleMemory is the bytes per schedule besides its record: the
// benchmarks measure about 300, and fail above this. scheduleBuffers covers fetch responses and one batch of writes.
const (
	scheduleMemory  = 400
	scheduleBuffers = 32 << 20
)

// SearchMemory is the memory of one search of pending records in the console or the API. MemoryNeed does not include it.
const SearchMemory = 40 << 20

// containerStep is the unit to which container limits are rounded up.
const containerStep = 16 << 20

// DLQMemoryNeed is the peak memory of a process that runs only the DLQ service.
const DLQMemoryNeed = fixedMemory + dlqMemory

const (
	// FetchResponses is how many full fetch responses may be in memory at once for lagging readers. Refetches have their own limit.
	FetchResponses = 3
	// fetchShare sets the size of a fetch response: memory.budget / fetchShare. The responses of readers and refetches then take
	// about a fifth of the budget. A restart reads one response per round trip from each broker, so smaller ones would prolong it.
	fetchShare = 32
	// With responses below efficientFetch, a connection mostly waits for round trips. Refetches read the log many times, so they
	// get that size even with a small budget, up to memory.budget / refetchShare. The excess comes out of fixedMemory.
	efficientFetch = 4 << 20
	refetchShare   = 8
	// With a large budget, refetches get half of the readers' size. With more, the two together exceed their fifth.
	largeRefetchShare = 2 * fetchShare
	minFetch          = 1 << 20
	maxFetch          = 16 << 20
	// maxPartitionFetch limits the bytes of one partition in a fetch response.
	maxPartitionFetch = 1 << 20
)

// FetchBytes returns the size limits of a fetch response and of one partition in it.
func FetchBytes(c *config.Config) (response, partition int32) {
	n := int32(min(max(int64(c.Memory.Budget)/fetchShare, minFetch), maxFetch))
	return n, min(n, maxPartitionFetch)
}

// RefetchBytes returns the size limit of a response that reads payloads again.
func RefetchBytes(c *config.Config) int32 {
	budget := int64(c.Memory.Budget)
	least := min(max(budget/refetchShare, minFetch), efficientFetch)
	return int32(min(max(budget/largeRefetchShare, least), maxFetch))
}

// LimitMemory sets the Go runtime's memory limit, unless GOMEMLIMIT is set. Without a limit the
// heap could grow to twice the live data, far beyond memory.budget.
func LimitMemory(need int64, log *zap.Logger) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	limit := need - outsideHeap
	maxprocs.LimitHeap(limit)
	log.Info("memory limit set", zap.Int64("bytes", limit))
}

// MemoryNeed returns the peak memory of a scheduler process. See ScheduleMemory for schedulePartitions.
func MemoryNeed(c *config.Config, schedulePartitions int) int64 {
	budget := int64(c.Memory.Budget)
	return budget + budget/5 + int64(c.Memory.MaxInFlight) + fixedMemory + DLQMemory(c) + ScheduleMemory(c, schedulePartitions)
}

// DLQMemory returns the part of MemoryNeed that is for the DLQ service.
func DLQMemory(c *config.Config) int64 {
	if !c.DeadLetters.Enabled {
		return 0
	}
	return dlqMemory
}

// Uncounted returns the part of MemoryNeed for which the budget is not lowered. Schedules and the DLQ service seldom use their
// share, and a tiny budget would stop reading. So the first does not count, and the second only up to a quarter of the container.
func Uncounted(schedules, dlq, containerLimit int64) int64 {
	return schedules + max(dlq-containerLimit/4, 0)
}

// ScheduleMemory returns the part of MemoryNeed that is for schedules. Their limits apply to each partition, so it counts that
// many full partitions, and at least one for each entry of schedules.topics. Pass 0 if the number is unknown.
func ScheduleMemory(c *config.Config, partitions int) int64 {
	if !c.UsesSchedules() {
		return 0
	}
	limits := c.Schedules.WithDefaults()
	partition := int64(limits.MaxBytes) + int64(limits.MaxCount)*scheduleMemory
	return scheduleBuffers + int64(max(partitions, len(c.Schedules.Topics)))*partition
}

// ScheduleSearchMemory is the memory for reading full schedule topics in the console or the API. Two reads can run at once: one for
// a list or a chart of schedules, and one within a search of pending records. MemoryNeed does not include it.
func ScheduleSearchMemory(c *config.Config) int64 {
	const reads, bytesPerSchedule = 2, 500
	return reads * bytesPerSchedule * int64(len(c.Schedules.Topics)) * int64(c.Schedules.WithDefaults().MaxCount)
}

// MemoryWithin returns MemoryNeed, less the memory for schedules that a container limit has no room for. A limit of 0 means none.
// Most schedule topics are far from full, and their unused share would let garbage grow until the process is killed.
func MemoryWithin(c *config.Config, schedulePartitions int, containerLimit int64) int64 {
	need := MemoryNeed(c, schedulePartitions)
	if containerLimit == 0 {
		return need
	}
	return max(min(need, usable(containerLimit)), need-ScheduleMemory(c, schedulePartitions))
}

// ContainerLimit returns the memory limit for a process with this need: a tenth more, rounded up.
func ContainerLimit(need int64) int64 {
	return (need + need/10 + containerStep - 1) / containerStep * containerStep
}

// usable returns the largest need that leaves a container its tenth.
func usable(containerLimit int64) int64 { return containerLimit / 11 * 10 }

// Sizes are memory.budget and memory.max_in_flight, and the memory that a process needs with them.
type Sizes struct{ Budget, MaxInFlight, Need int64 }

// Within returns s if its need fits a container limit, of which 0 means none. Otherwise it lowers the budget, in whole MiB, until
// the container has its tenth to spare. It stops at the least valid budget, so the result may still not fit.
func (s Sizes) Within(containerLimit int64) Sizes {
	if containerLimit == 0 || s.Need <= containerLimit {
		return s
	}
	rest := s.Need - s.Budget - s.Budget/5 - s.MaxInFlight
	room := usable(containerLimit) - rest
	// MaxInFlight may not exceed the budget. Where it would, it is lowered too, and the two take 2.2 budgets.
	budget := max((room-s.MaxInFlight)*5/6, room*5/11, config.LeastBudget)
	budget = min(budget>>20<<20, s.Budget)
	inFlight := min(s.MaxInFlight, budget)
	return Sizes{Budget: budget, MaxInFlight: inFlight, Need: rest + budget + budget/5 + inFlight}
}

// FitContainer returns c with the memory settings that a container limit allows.
func FitContainer(c *config.Config, containerLimit int64) *config.Config {
	need := MemoryNeed(c, 0) - Uncounted(ScheduleMemory(c, 0), DLQMemory(c), containerLimit)
	sizes := Sizes{Budget: int64(c.Memory.Budget), MaxInFlight: int64(c.Memory.MaxInFlight), Need: need}.Within(containerLimit)
	if sizes.Need == need {
		return c
	}
	fitted := *c
	fitted.Memory.Budget = config.Bytes(sizes.Budget)
	fitted.Memory.MaxInFlight = config.Bytes(sizes.MaxInFlight)
	return &fitted
}
