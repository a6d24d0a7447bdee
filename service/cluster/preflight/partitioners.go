package preflight

import "fmt"

// TargetPartitioner is the partitioner that a target gets, and what its other producers use.
type TargetPartitioner struct {
	Target  string
	Name    string
	Because string // why auto has chosen it; empty if forward.partitioner states it
	Keys    int    // how many keys of other producers were sampled
	// Unexplained means that no known partitioner has placed all those keys.
	Unexplained bool
	Proved      string // the partitioner that they prove, if any
}

// partitioners shows each target's partitioner, and warns if our records may not arrive beside their keys' other records.
func (j *judge) partitioners() {
	const effect = "a forwarded record can reach another partition than its key's other records"
	for _, t := range j.Partitioners {
		stated := t.Because == ""
		choice := t.Name + ", because " + t.Because
		if stated {
			choice = t.Name + ", because forward.partitioner says so"
		}
		switch {
		case t.Unexplained:
			j.add(IDPartitioner, Warn, t.Target, fmt.Sprintf("%s. No known partitioner explains all %d sampled keys of other producers: %s", choice, t.Keys, effect),
				"give the topic's producers one partitioner. If they choose partitions themselves, forward.partitioner: original returns retries and replays to theirs")
		case stated && t.Proved != "" && t.Proved != t.Name:
			j.add(IDPartitioner, Warn, t.Target, fmt.Sprintf("%s, but %d sampled keys prove that other producers use %s: %s", choice, t.Keys, t.Proved, effect),
				"set forward.partitioner to auto or "+t.Proved+", which moves the keys once (docs/reference/protocol.md#partition)")
		case !stated && t.Name != "murmur2":
			j.findings = append(j.findings, Finding{
				ID: IDPartitioner, Severity: Pass, Note: true, Subject: t.Target, Found: choice + ": forwarded and replayed records are not placed by murmur2",
			})
		default:
			j.add(IDPartitioner, Pass, t.Target, choice, "")
		}
	}
}
