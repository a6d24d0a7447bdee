// Package precheck runs the user's command that accepts, rejects or edits each record of a replay. The
// protocol is one line of JSON per record in each direction (see scheduler dlq replay --help).
package precheck

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"delay-scheduler/delay"
)

const (
	// maxLine limits the bytes in a line of output from the user's command. maxReason limits how much is kept of the command's
	// reason for rejecting a record, or of its standard error.
	maxLine   = 16 << 20
	maxReason = 500
)

var errTimeout = errors.New("the precheck does not answer")

// Process is a running instance of the user's command that accepts, rejects or edits a replay's records. It is not safe for
// concurrent use.
type Process struct {
	cmd     *exec.Cmd
	in      io.WriteCloser
	out     io.ReadCloser
	lines   *bufio.Reader
	stderr  tailBuffer
	timeout time.Duration
	kill    context.CancelFunc
}

// Start runs command with sh. timeout limits the wait for the answer to each record.
func Start(ctx context.Context, command string, timeout time.Duration) (*Process, error) {
	ctx, kill := context.WithCancel(context.WithoutCancel(ctx))
	c := &Process{cmd: exec.CommandContext(ctx, "sh", "-c", command), timeout: timeout, kill: kill}
	c.cmd.Stderr = &c.stderr
	c.cmd.WaitDelay = time.Second
	var err error
	if c.in, err = c.cmd.StdinPipe(); err == nil {
		if c.out, err = c.cmd.StdoutPipe(); err == nil {
			err = c.cmd.Start()
		}
	}
	if err != nil {
		kill()
		return nil, fmt.Errorf("start the precheck: %w", err)
	}
	c.lines = bufio.NewReaderSize(c.out, 64<<10)
	return c, nil
}

// Close closes the command's input, and kills it if it has not exited after grace.
func (c *Process) Close(grace time.Duration) {
	_ = c.in.Close()
	deadline := time.AfterFunc(grace, c.kill)
	defer deadline.Stop()
	_ = c.cmd.Wait() // The exit status no longer matters.
	c.kill()
}

// Question is one record that is passed to the user's precheck command for a decision.
type Question struct {
	Position delay.Position // where the dead letter is in its topic
	Record   delay.Outgoing
	JSON     []byte // the record's value as JSON, if it was decoded with a schema; otherwise nil
}

// Check sends n records to the user's command, and calls answered with each answer, in order. It calls question(i) on another
// goroutine to get record i. If Check returns an error, the command is no longer running.
func (c *Process) Check(ctx context.Context, n int, question func(int) Question, answered func(int, Answer) error) error {
	silent := time.AfterFunc(c.timeout, c.abort)
	defer silent.Stop()
	defer context.AfterFunc(ctx, c.abort)()
	var writing sync.WaitGroup
	defer writing.Wait()
	writing.Go(func() { c.write(n, question) })
	for i := range n {
		a, err := c.readAnswer()
		if !silent.Stop() { // Stop the command's timeout during the callback, which may wait for the brokers.
			err = errTimeout
		}
		if err == nil {
			err = answered(i, a)
		}
		if err != nil {
			c.abort() // Close the pipes, so that the writing goroutine ends.
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return c.failed(err)
		}
		silent.Reset(c.timeout)
	}
	return nil
}

func (c *Process) abort() {
	c.kill()
	_ = c.in.Close()
	_ = c.out.Close()
}

// failed waits for the command to exit, and adds its exit status and standard error to err.
func (c *Process) failed(err error) error {
	_ = c.cmd.Wait() // Wait also finishes copying standard error.
	if errors.Is(err, io.EOF) {
		err = fmt.Errorf("the precheck exited: %s", c.cmd.ProcessState)
	}
	if stderr := c.stderr.String(); stderr != "" {
		err = fmt.Errorf("%w; stderr: %s", err, stderr)
	}
	return err
}

// write sends the records to the command's input. It ignores write errors, which show up as a missing answer.
func (c *Process) write(n int, question func(int) Question) {
	w := bufio.NewWriter(c.in)
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	for i := range n {
		if e.Encode(newRequest(question(i))) != nil {
			return
		}
	}
	_ = w.Flush()
}

func (c *Process) readAnswer() (Answer, error) {
	var line []byte
	for len(line) <= maxLine {
		part, err := c.lines.ReadSlice('\n')
		line = append(line, part...)
		switch {
		case err == nil:
			return parseAnswer(line)
		case !errors.Is(err, bufio.ErrBufferFull):
			return Answer{}, err
		}
	}
	return Answer{}, fmt.Errorf("the precheck printed a line of more than %d MiB", maxLine>>20)
}

type request struct {
	Position    delay.Position  `json:"position"`
	Topic       string          `json:"topic"`
	Key         *string         `json:"key"`
	KeyBase64   []byte          `json:"key_base64,omitempty"`
	Value       *string         `json:"value"`
	ValueBase64 []byte          `json:"value_base64,omitempty"`
	ValueJSON   json.RawMessage `json:"value_json,omitempty"`
	Headers     []requestHeader `json:"headers"`
}

type requestHeader struct {
	Name        string  `json:"name"`
	Value       *string `json:"value"`
	ValueBase64 []byte  `json:"value_base64,omitempty"`
}

func newRequest(about Question) request {
	r := &about.Record
	q := request{Position: about.Position, Topic: r.Topic, ValueJSON: about.JSON, Headers: make([]requestHeader, len(r.Headers))}
	q.Key, q.KeyBase64 = textOrBytes(r.Key)
	q.Value, q.ValueBase64 = textOrBytes(r.Value)
	for i, h := range r.Headers {
		q.Headers[i].Name = string(h.Key)
		q.Headers[i].Value, q.Headers[i].ValueBase64 = textOrBytes(h.Value)
	}
	return q
}

func textOrBytes(b []byte) (*string, []byte) {
	switch {
	case b == nil:
		return nil, nil
	case utf8.Valid(b):
		return new(string(b)), nil
	}
	return nil, b
}

// oneLine reduces a program's output to one short, printable line.
func oneLine(s string) string {
	s = strings.Join(strings.FieldsFunc(strings.ToValidUTF8(s, "?"), func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsPrint(r) }), " ")
	if len(s) > maxReason {
		s = strings.ToValidUTF8(s[:maxReason], "") + "..."
	}
	return s
}

// tailBuffer keeps the last maxReason bytes written to it.
type tailBuffer struct{ end []byte }

// Write implements io.Writer.
func (l *tailBuffer) Write(b []byte) (int, error) {
	l.end = append(l.end, b...)
	if over := len(l.end) - maxReason; over > 0 {
		l.end = bytes.Clone(l.end[over:])
	}
	return len(b), nil
}

func (l *tailBuffer) String() string { return oneLine(string(l.end)) }
