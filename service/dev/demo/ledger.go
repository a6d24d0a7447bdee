package demo

import (
	"strings"
	"time"

	"delay-scheduler/delay"
)

// stage is a payment's progress: 0 before it is written, 1 in the business topic, 2n while it waits for retry n,
// and 2n+1 once that retry is redelivered. Topics are read concurrently, so stages may be observed out of order.
type stage int

func waitingFor(retry int) stage   { return stage(2 * retry) }
func returnedFrom(retry int) stage { return stage(2*retry + 1) }

// observation describes one record about a payment, as read from one of the demo's topics.
type observation struct {
	number int
	stage  stage
	dead   *DeadLetter // set if the record is in the dead-letter topic
	replay bool        // the record was replayed from the dead-letter topic
}

// DeadLetter describes a dead-lettered payment, from the headers of its record.
type DeadLetter struct {
	Payment  string `json:"payment"`
	Reason   string `json:"reason"`
	Failures int    `json:"failures"`
	Class    string `json:"last_error_class"`
	Error    string `json:"last_error"`
}

// RetryResult is the outcome of RunRetry.
type RetryResult struct {
	Payments int `json:"payments"`
	Charged  int `json:"charged"`
	// ByRetries counts the charged payments by the number of retries that they needed. Payments that were charged
	// after a replay are counted in Replayed instead.
	ByRetries []int `json:"charged_by_retries"`
	Replayed  int   `json:"charged_after_replay"`
	// DeadLetters lists every dead letter of the run. Open counts the dead letters that are still unresolved at the end.
	DeadLetters []DeadLetter `json:"dead_letters"`
	Open        int          `json:"open_dead_letters"`
	Lost        int          `json:"lost"`  // neither charged nor waiting in the dead-letter topic
	Twice       int          `json:"twice"` // charged but also still dead-lettered, or replayed more than once
	// Again counts repeated charge requests, which the simulated payment provider recognised and ignored.
	Again int `json:"recognised_copies"`
}

// Kept reports whether the guarantees were kept: every payment was charged exactly once, and no dead letter is unresolved.
func (r RetryResult) Kept() bool {
	return r.Payments > 0 && r.Charged == r.Payments && r.Twice == 0 && r.Open == 0
}

type ledger struct {
	stages   []stage
	charged  map[int]int // how many retries each charged payment needed, by payment number
	again    int
	dead     map[int][]DeadLetter
	replays  map[int]int // replayed records, by payment number
	progress time.Time   // the time of the last change
}

func newLedger(payments int, now time.Time) *ledger {
	return &ledger{stages: make([]stage, payments), charged: map[int]int{}, dead: map[int][]DeadLetter{}, replays: map[int]int{}, progress: now}
}

// seen updates a payment's state from a record that was read. It ignores payment numbers that the demo did not write.
func (b *ledger) seen(s observation, now time.Time) {
	if s.number >= len(b.stages) {
		return
	}
	b.progress = now
	if s.dead != nil {
		b.dead[s.number] = append(b.dead[s.number], *s.dead)
		return
	}
	if s.replay {
		b.replays[s.number]++
		b.stages[s.number] = s.stage
		return
	}
	b.stages[s.number] = max(b.stages[s.number], s.stage)
}

func (b *ledger) unreplayed(n int) int { return len(b.dead[n]) - b.replays[n] }

// setCharged stores which payments the simulated payment provider has charged, and its count of repeated charge requests.
func (b *ledger) setCharged(charged map[int]int, again int, now time.Time) {
	if len(charged) > len(b.charged) {
		b.progress = now
	}
	b.charged = charged
	b.again = again
}

// settled reports whether every payment is either charged or dead-lettered.
func (b *ledger) settled() bool {
	for n := range b.stages {
		if _, charged := b.charged[n]; !charged && b.unreplayed(n) == 0 {
			return false
		}
	}
	return true
}

// row returns a line that shows the state of each payment as one character, such as + for charged and x for dead-lettered.
func (b *ledger) row() string {
	var row strings.Builder
	for n, at := range b.stages {
		_, charged := b.charged[n]
		switch {
		case b.unreplayed(n) > 0:
			row.WriteByte('x')
		case charged:
			row.WriteByte('+')
		case at == 0:
			row.WriteByte(' ')
		case at%2 == 0:
			row.WriteByte('0' + byte(min(at/2, 9)))
		default:
			row.WriteByte('.')
		}
	}
	return row.String()
}

func (b *ledger) waiting() int {
	return len(strings.Map(func(c rune) rune {
		if c >= '0' && c <= '9' {
			return c
		}
		return -1
	}, b.row()))
}

func (b *ledger) result() RetryResult {
	r := RetryResult{Payments: len(b.stages), Charged: len(b.charged), ByRetries: []int{}, Again: b.again, DeadLetters: []DeadLetter{}}
	for n := range b.stages {
		retries, charged := b.charged[n]
		r.DeadLetters = append(r.DeadLetters, b.dead[n]...)
		switch {
		case !charged && b.unreplayed(n) <= 0:
			r.Lost++
		case !charged:
		case b.replays[n] > 0:
			r.Replayed++
		default:
			for len(r.ByRetries) <= retries {
				r.ByRetries = append(r.ByRetries, 0)
			}
			r.ByRetries[retries]++
		}
		if unreplayed := b.unreplayed(n); unreplayed < 0 || unreplayed > 1 || unreplayed == 1 && charged {
			r.Twice++
		}
	}
	return r
}

// observationOf derives a payment's stage from a record's topic and headers.
func observationOf(rec *delay.Record) (observation, error) {
	n, err := numberOf(rec.Key)
	if err != nil {
		return observation{}, err
	}
	s := observation{number: n}
	switch rec.Topic {
	case paymentsTopic:
		s.stage = returnedFrom(0)
		s.replay = headerInt(rec, delay.HeaderReplayCount) > 0
	case retriesTopic:
		s.stage = waitingFor(max(headerInt(rec, delay.HeaderRetryCount), 1))
	case returnsTopic:
		attempt := headerInt(rec, delay.HeaderRetryAttempt)
		s.stage = returnedFrom(attempt)
		s.replay = attempt == 0 && headerInt(rec, delay.HeaderReplayCount) > 0
	case unpaidTopic:
		s.dead = deadLetterOf(rec)
	}
	return s, nil
}

func deadLetterOf(rec *delay.Record) *DeadLetter {
	text := func(name string) string { return string(delay.Find(rec.Headers, name)) }
	return &DeadLetter{
		Payment: string(rec.Key), Reason: text(delay.HeaderDLQReason), Failures: headerInt(rec, delay.HeaderRetryCount),
		Class: text(delay.HeaderLastErrorClass), Error: text(delay.HeaderLastErrorMsg),
	}
}
