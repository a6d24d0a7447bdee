package dlqops

import (
	"errors"
	"fmt"
	"strings"

	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/http/httpapi"
)

// invalid makes an error match deadletter.ErrRequest without changing its text.
func invalid(err error) error { return httpapi.Mark(err, deadletter.ErrRequest) }

// errPrecheck refuses a replay with a precheck command, which would let anybody with the token run programs on the server.
var errPrecheck = errors.New("precheck: the server does not run commands: replay from the command line, on a machine that reaches the brokers")

// CheckFilter returns all errors of a filter. Every field but the key must be valid UTF-8 without NUL.
func CheckFilter(f *deadletter.Filter) error {
	var positions []string
	for _, p := range f.Positions {
		positions = append(positions, p.Topic)
	}
	return errors.Join(
		checkText("topics", f.Topics...), checkText("reasons", f.Reasons...), checkText("classes", f.Classes...),
		checkText("groups", f.Groups...), checkText("target_group", f.TargetGroup), checkText("text", f.Text),
		checkText("payload", f.Payload), checkText("fields", f.Fields...), checkText("headers", f.Headers...),
		checkText("states", f.States...), checkText("positions", positions...),
		checkText("replay", f.Replay), checkText("died_again", f.DiedAgain), f.Validate())
}

// CheckText refuses values that a database cannot store. The caller should prefix the error with the field's name.
func CheckText[T ~string](values ...T) error {
	for _, v := range values {
		if !httpapi.IsText(string(v)) {
			return httpapi.ErrText
		}
	}
	return nil
}

func checkText[T ~string](name string, values ...T) error {
	if err := CheckText(values...); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// checkSignature validates the operator's name and note, which are stored with a change.
func checkSignature(by, note string) error {
	var empty error
	if strings.TrimSpace(by) == "" {
		empty = errors.New("by: is empty, must name the operator")
	}
	return errors.Join(empty, checkText("by or note", by, note))
}

func checkRequest(r *deadletter.Request) error {
	var wrong []error
	if r.Precheck != "" {
		wrong = append(wrong, errPrecheck)
	}
	if r.Max < 0 {
		wrong = append(wrong, fmt.Errorf("max: is %d, must be a number of records, or 0 for all", r.Max))
	}
	if r.Rate < 0 {
		wrong = append(wrong, fmt.Errorf("rate: is %v, must be records per second, or 0 for no limit", r.Rate))
	}
	return errors.Join(append(wrong, CheckFilter(&r.Filter))...)
}
