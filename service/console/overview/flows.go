package overview

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"delay-scheduler/service/cluster/stage"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/verdict"
)

const (
	flowsPerPage        = 10
	maxSteps            = 12 // the most topics shown for one business topic, not counting its dead-letter topics
	maxDeadLetterTopics = 25
)

// path lists the kinds of topic in the order in which a delayed record passes through them if it keeps failing.
var path = []string{stage.Delay, stage.Business, stage.Retry, stage.Redelivery, stage.DeadLetters}

var stageNames = map[string]string{
	stage.Delay: "Delay", stage.Business: "Topic", stage.Retry: "Retry", stage.Redelivery: "Redelivery", stage.DeadLetters: "Dead letters",
}

// flows is one page of the overview's topic diagrams. Each shows a business topic with its delay,
// retry and dead-letter topics.
type flows struct {
	Flows              []flow
	First, Last, Total int
	Previous, Next     string
	// Read is the time at which the topics' offsets were read from Kafka. It is zero if no offsets are shown; Err may say why.
	Read time.Time
	Err  error
}

type flow struct {
	Business string
	Steps    []step
	More     int
}

// step is one topic in the diagram of a business topic and its delay, retry and dead-letter topics.
type step struct {
	Kind, Topic, Link string
	Count             *int64
	Unit              string // the word after Count, such as "pending", or why Count is nil
	Rate              *float64
	Severity          verdict.Severity
	Badge             string
}

func newFlows(s *page, number int, chosenRange string) flows {
	var f flows
	survey := s.Survey
	stages := s.Stages
	counts := countSources(s.View)
	f.Err = survey.Err
	if f.Err == nil && !survey.Loading() && !s.Kafka.Lost {
		f.Read = survey.At
		stages = survey.Value
	}
	stages = slices.Clone(stages)
	slices.SortStableFunc(stages, func(a, b stage.Stage) int {
		return cmp.Or(cmp.Compare(a.Business, b.Business), cmp.Compare(slices.Index(path, a.Stage), slices.Index(path, b.Stage)))
	})
	var businesses []string
	for i := range stages {
		businesses = append(businesses, stages[i].Business)
	}
	businesses = slices.Compact(businesses)
	pages := max(1, (len(businesses)+flowsPerPage-1)/flowsPerPage)
	number = min(number, pages)
	f.Total = len(businesses)
	f.First = (number-1)*flowsPerPage + 1
	f.Last = min(number*flowsPerPage, len(businesses))
	if number > 1 {
		f.Previous = web.Link("", "range", chosenRange, "page", strconv.Itoa(number-1)) + "#flows"
	}
	if number < pages {
		f.Next = web.Link("", "range", chosenRange, "page", strconv.Itoa(number+1)) + "#flows"
	}
	for _, business := range businesses[f.First-1 : f.Last] {
		one := flow{Business: business}
		for i := range stages {
			switch st := &stages[i]; {
			case st.Business != business:
			case len(one.Steps) >= maxSteps && st.Stage != stage.DeadLetters:
				one.More++
			case f.Read.IsZero():
				one.Steps = append(one.Steps, newStep(s, counts, &stage.Stage{Stage: st.Stage, Topic: st.Topic}))
			default:
				one.Steps = append(one.Steps, newStep(s, counts, st))
			}
		}
		f.Flows = append(f.Flows, one)
	}
	return f
}

// sourceCount is the number of pending records in one source topic, as the members have reported it.
type sourceCount struct {
	pending            int64
	covered, uncovered bool // covered: some partition has a current status report; uncovered: some partition has none
}

func countSources(v *status.View) map[string]sourceCount {
	counts := map[string]sourceCount{}
	for i := range v.Partitions {
		p := &v.Partitions[i]
		counts[p.Topic] = sourceCount{pending: counts[p.Topic].pending + int64(p.Pending), covered: true}
	}
	for _, p := range v.Uncovered {
		c := counts[p.Topic]
		c.uncovered = true
		counts[p.Topic] = c
	}
	return counts
}

// newStep builds one topic's entry in the overview's diagram, from the topic's offsets and the members' counts of pending records.
func newStep(s *page, counts map[string]sourceCount, st *stage.Stage) step {
	p := step{Kind: stageNames[st.Stage], Topic: st.Topic, Rate: st.Rate}
	switch st.Stage {
	case stage.Delay, stage.Retry:
		p.Link = web.Link("pending", "source", st.Topic)
		switch c := counts[st.Topic]; {
		case c.covered && c.uncovered:
			p.Count = &c.pending
			p.Unit = "or more pending"
		case c.covered:
			p.Count = &c.pending
			p.Unit = "pending"
		case !c.uncovered && s.Member != nil:
			p.Unit = "no partition here"
		}
	case stage.DeadLetters:
		p.Link = web.Link("dead-letters", "topic", st.Topic)
		p.countDeadLetters(s.DeadLetters, st)
	default:
		p.Link = "targets"
		if st.Waiting != nil {
			p.Count = st.Waiting
			p.Unit = "consumer lag"
		} else if st.EndOffset != nil {
			p.Count = st.EndOffset
			p.Unit = "written"
		}
		if _, paused := s.Pauses.Of(st.Topic); paused {
			p.Severity = verdict.Warn
			p.Badge = "paused"
		}
	}
	if s.Ignoring(st.Topic) != nil {
		p.Severity = verdict.Bad
		p.Badge = "pause not in force"
	}
	if st.Denied && st.EndOffset == nil {
		p.Severity = verdict.Warn
		p.Badge = "no access"
	}
	if st.Missing {
		p.Severity = verdict.Warn
		p.Badge = "missing"
		p.Count = nil
		p.Unit = "no such topic"
	}
	p.Unit = cmp.Or(p.Unit, "not known")
	return p
}

// countDeadLetters sets the count that the overview's diagram shows for a dead-letter topic. It uses the store's count of open
// dead letters if available. The fallback, the topic's size, also includes replayed, resolved and discarded ones.
func (p *step) countDeadLetters(d *DeadLetters, st *stage.Stage) {
	if d != nil && d.Err == nil {
		for _, t := range d.Topics {
			if t.Topic == st.Topic {
				p.Count = &t.Open
				p.Unit = "open"
				if t.Open > 0 {
					p.Severity = verdict.Warn
				}
				return
			}
		}
	}
	if st.Waiting != nil {
		p.Count = st.Waiting
		p.Unit = "in the topic"
	}
}

// Largest returns the topics with the most open dead letters.
func (d *DeadLetters) Largest() []deadletter.Backlog {
	topics := slices.DeleteFunc(slices.Clone(d.Topics), func(t deadletter.Backlog) bool { return t.Open == 0 })
	slices.SortStableFunc(topics, func(a, b deadletter.Backlog) int { return cmp.Compare(b.Open, a.Open) })
	return topics[:min(len(topics), maxDeadLetterTopics)]
}
