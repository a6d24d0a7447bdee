package preflight

import (
	"fmt"
	"slices"
)

// Start says what a scheduler would do about a partition's missing, reset or outdated commit if it started now.
type Start struct {
	Partition int32
	// Why says why overdue records may have been delivered before. They are held if Holds is true, and otherwise sent.
	Why   string
	Holds bool
	// NeedsProof is true if the hold begins only once the start reads a record that only OtherGroup has completed, and the check
	// could not read the records.
	NeedsProof bool
	// Restored is true if the commit has expired, and its copy in the progress topic takes its place.
	Restored bool
	// OtherGroup is a scheduler group that has delivered some of those records, if one is known. It is empty if the commits
	// prove that its progress cannot be copied.
	OtherGroup string
	// Lost counts the offsets that Kafka has deleted above the last known commit.
	Lost int64
	// Unaccounted describes other offsets that are not read and may have been pending.
	Unaccounted string
	// FrameworkRetries is true if only a pattern matches the topic, and the partition begins with another framework's retries.
	FrameworkRetries bool
	// Err says why the partition's first records cannot be read. What the scheduler would do is then unknown.
	Err string
	// SearchErr says why the search for checkpoints did not finish. A scheduler would wait for it.
	SearchErr string
}

// startsWhere returns the names of a source's partitions that match, and the first one's Start.
func startsWhere(s *Source, match func(Start) bool) (partitions string, first Start, found bool) {
	var numbers []int32
	for _, start := range s.Starts {
		if match(start) {
			numbers = append(numbers, start.Partition)
		}
	}
	if len(numbers) == 0 {
		return "", first, false
	}
	return listPartitions(numbers), s.Starts[slices.IndexFunc(s.Starts, match)], true
}

// starts reports the partitions for which the group's commit does not say what was delivered.
func (j *judge) starts() {
	for i := range j.Sources {
		s := &j.Sources[i]
		j.uncertainStarts(s)
		j.gaps(s)
		if partitions, first, ok := startsWhere(s, func(st Start) bool { return st.Err != "" }); ok {
			j.add(IDStart, Unknown, s.Name,
				fmt.Sprintf("the first records of partitions %s cannot be read, so it is unknown whether they will be sent, held or ignored. In partition %d: %s", partitions, first.Partition, first.Err),
				"make sure that the partitions have leaders and that READ is granted, and check again")
		}
		if partitions, first, ok := startsWhere(s, func(st Start) bool { return st.SearchErr != "" }); ok {
			j.add(IDStart, Unknown, s.Name,
				fmt.Sprintf("partitions %s have no usable commit, and the search of the progress topic did not finish, so it is unknown whether they will hold records: %s", partitions, first.SearchErr),
				"make sure that the progress topic has leaders, and check again; a scheduler waits for this search")
		}
		if partitions, _, ok := startsWhere(s, func(st Start) bool { return st.FrameworkRetries }); ok {
			j.add(IDFrameworkRetries, Warn, s.Name,
				fmt.Sprintf("only a pattern matches the topic, and partitions %s begin with retries of Spring Kafka or SmallRye, which that framework may have finished: "+
					"they are held as soon as a record for the scheduler follows", partitions),
				"give the scheduler's retries a topic of their own; or, once they are held, drop the finished ones with scheduler offsets accept")
		}
	}
}

func (j *judge) uncertainStarts(s *Source) {
	if partitions, _, ok := startsWhere(s, func(st Start) bool { return st.Restored && !st.Holds }); ok {
		j.findings = append(j.findings, Finding{
			ID: IDStart, Severity: Pass, Note: true, Subject: s.Name,
			Found: fmt.Sprintf("partitions %s will continue from their checkpoints, because their commits have expired", partitions),
		})
	}
	if partitions, first, ok := startsWhere(s, func(st Start) bool { return st.Holds && !st.NeedsProof }); ok {
		do := "start the scheduler, then inspect the held records with scheduler offsets show, and send or drop them with scheduler offsets accept"
		if first.OtherGroup != "" {
			do = continueGroup(first.OtherGroup) + "; if that reports a conflict, " + do
		}
		j.add(IDStart, Warn, s.Name, fmt.Sprintf("partitions %s will hold their overdue records. In partition %d, %s", partitions, first.Partition, first.Why), do)
	}
	if partitions, first, ok := startsWhere(s, func(st Start) bool { return st.Holds && st.NeedsProof }); ok {
		j.add(IDStart, Warn, s.Name,
			fmt.Sprintf("partitions %s may hold their overdue records, because the commits do not show whether scheduler group %q is further. The start reads the records to find out. In partition %d, %s",
				partitions, first.OtherGroup, first.Partition, first.Why),
			fmt.Sprintf("to rule out a hold, stop both groups and run scheduler offsets copy --from-group %q, which copies only if that group is further", first.OtherGroup))
	}
	if partitions, first, ok := startsWhere(s, func(st Start) bool { return st.Why != "" && !st.Holds }); ok {
		j.add(IDStart, Warn, s.Name,
			fmt.Sprintf("partitions %s will send their overdue records, which may be duplicates. In partition %d, %s", partitions, first.Partition, first.Why),
			"if that is not intended, do not start the scheduler: set the offsets to the first records that are still to be sent")
	}
}

func continueGroup(id string) string {
	return fmt.Sprintf("to continue that group's work without a hold, stop both groups and run scheduler offsets copy --from-group %q", id)
}

func (j *judge) gaps(s *Source) {
	if partitions, first, ok := startsWhere(s, func(st Start) bool { return st.Lost > 0 }); ok {
		j.add(IDUnaccounted, Fail, s.Name,
			fmt.Sprintf("Kafka has deleted offsets of partitions %s that no commit called complete, %d of them in partition %d: pending records among them are lost", partitions, first.Lost, first.Partition),
			"have the producers send those records again, and never stop the scheduler for longer than the topic's retention")
	}
	if partitions, first, ok := startsWhere(s, func(st Start) bool { return st.Unaccounted != "" }); ok {
		j.add(IDUnaccounted, Warn, s.Name, fmt.Sprintf("partitions %s have offsets that will not be read. In partition %d, %s", partitions, first.Partition, first.Unaccounted),
			"nothing, if no record among them was waiting for a scheduler")
	}
}

// continues reports whether our group would hold records because of what another group has delivered.
func (j *judge) continues(group string) bool {
	return slices.ContainsFunc(j.Sources, func(s Source) bool {
		return slices.ContainsFunc(s.Starts, func(st Start) bool { return st.OtherGroup == group && !st.NeedsProof })
	})
}
