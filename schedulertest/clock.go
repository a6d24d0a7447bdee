package schedulertest

import (
	"fmt"
	"net/http"
	"time"
)

const advancePath = "/v1/dev/advance"

// Step is the result of moving the clock.
type Step struct {
	// Now is the new time.
	Now time.Time
	// Sent counts the records that the step sent, by topic. It includes dead-letter topics.
	Sent map[string]int
	// Blocked names what is due and could not be sent.
	Blocked []Blocked
}

// Blocked is something that holds back due records, such as a paused target.
type Blocked struct {
	Subject string `json:"subject"`
	Reason  string `json:"reason"`
	Detail  string `json:"detail"`
}

// clockAnswer is the answer of the routes that read and move the clock.
type clockAnswer struct {
	Now      time.Time `json:"now"`
	OffsetMS int64     `json:"offset_ms"`
	Sent     []struct {
		Topic string `json:"topic"`
		Count int    `json:"count"`
	} `json:"sent"`
	Blocked []Blocked `json:"blocked"`
}

func (a clockAnswer) offset() time.Duration { return time.Duration(a.OffsetMS) * time.Millisecond }

// Now returns the time of the test clock, which runs normally between steps. Give it to your service in place of time.Now.
// During a step it waits for the step's end, so a handler never sees a time before its record was due.
func (s *Scheduler) Now() time.Time {
	s.mu.RLock()
	defer s.mu.RUnlock()
	// A monotonic reading would hide a step from comparisons with time.Now.
	return time.Now().Round(0).Add(s.skew + s.offset)
}

// Advance moves the clock forward by d. It returns once every record that was acknowledged before the call and is due
// by the new time is in its target. It does not wait for consumers. The test fails if a due record is blocked.
func (s *Scheduler) Advance(d time.Duration) Step {
	s.t.Helper()
	step, err := s.TryAdvance(d)
	s.must(fmt.Sprintf("advance the clock by %v", d), err)
	return step
}

// AdvanceTo is like Advance, with the new time.
func (s *Scheduler) AdvanceTo(at time.Time) Step {
	s.t.Helper()
	to := at.UTC().Format(time.RFC3339Nano)
	step, err := unlessBlocked(s.step("to", to))
	s.must("advance the clock to "+to, err)
	return step
}

// TryAdvance is like Advance, but returns the error. If that is about blocked records, the clock has moved, and the Step lists them.
func (s *Scheduler) TryAdvance(d time.Duration) (Step, error) {
	return unlessBlocked(s.step("by", d.String()))
}

func unlessBlocked(step Step, err error) (Step, error) {
	if len(step.Blocked) > 0 {
		return step, fmt.Errorf("due records are blocked: %+v; sent: %v", step.Blocked, step.Sent)
	}
	return step, err
}

func (s *Scheduler) step(field, value string) (Step, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var answer clockAnswer
	if err := s.api.call(http.MethodPost, advancePath, map[string]string{field: value}, &answer); err != nil {
		return Step{}, err
	}
	s.offset = answer.offset()
	step := Step{Now: answer.Now, Sent: map[string]int{}, Blocked: answer.Blocked}
	for _, sent := range answer.Sent {
		step.Sent[sent.Topic] += sent.Count
	}
	return step, nil
}

// readClock sets the offset and the skew at the start.
func (s *Scheduler) readClock() error {
	var answer clockAnswer
	asked := time.Now()
	if err := s.api.call(http.MethodGet, "/v1/dev/clock", nil, &answer); err != nil {
		return err
	}
	s.offset = answer.offset()
	s.skew = skew(answer.Now.Add(-s.offset), asked, time.Now())
	return nil
}

// skew returns the least difference between two clocks that explains a reading of the other one, which was taken between
// asked and answered on ours. That is 0 on one machine, but Docker may run in a virtual machine with its own clock.
func skew(reading, asked, answered time.Time) time.Duration {
	earliest := asked.Truncate(time.Millisecond) // The reading has no finer unit.
	switch {
	case reading.Before(earliest):
		return reading.Sub(earliest)
	case reading.After(answered):
		return reading.Sub(answered)
	}
	return 0
}
