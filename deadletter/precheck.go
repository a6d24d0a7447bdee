package deadletter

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

// PrecheckHelp is what somebody has to know who writes a command for Request.Precheck.
const PrecheckHelp = `The command is started once, with sh. It reads one line of JSON per record from standard input:
  {"position":"orders-dlq/0/42","topic":"orders","key":"4711","value":"{\"total\":3}","headers":[{"name":"type","value":"order"}]}
position is the dead letter and topic is its target. Data that is not UTF-8 is in key_base64 or value_base64 instead.
A null key or value is null. The command must print and flush one line of JSON per record, in the same order:
  {"ok":true}
  {"ok":false,"reason":"total must not be negative"}
Rejected records stay open, with the reason as their note. If the command exits, prints anything else or is silent for
a minute, the replay stops and shows the command's standard error.`

const (
	// precheckLine bounds an answer, precheckReason what is kept of a reason and of the last
	// words of a command.
	precheckLine   = 64 << 10
	precheckReason = 500
)

var (
	errSilentCheck = errors.New("the precheck does not answer")
	errNoVerdict   = errors.New(`want {"ok":true} or {"ok":false,"reason":"..."}`)
)

// precheck is a command that says which records may go on. One goroutine asks it.
type precheck struct {
	cmd      *exec.Cmd
	in       io.WriteCloser
	out      io.ReadCloser
	lines    *bufio.Reader
	words    lastWords
	patience time.Duration
	kill     context.CancelFunc
}

func startPrecheck(ctx context.Context, command string, patience time.Duration) (*precheck, error) {
	ctx, kill := context.WithCancel(context.WithoutCancel(ctx))
	c := &precheck{cmd: exec.CommandContext(ctx, "sh", "-c", command), patience: patience, kill: kill}
	c.cmd.Stderr, c.cmd.WaitDelay = &c.words, time.Second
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
	c.lines = bufio.NewReaderSize(c.out, precheckLine)
	return c, nil
}

// close ends the command: it has its time to do so by itself.
func (c *precheck) close() {
	_ = c.in.Close()
	over := time.AfterFunc(lastGrace, c.kill)
	defer over.Stop()
	_ = c.cmd.Wait() // What it has to say is not asked for any more.
	c.kill()
}

// sift moves the records that do not pass to the skips of a parcel.
func (c *precheck) sift(ctx context.Context, p *parcel) error {
	silent := time.AfterFunc(c.patience, c.abandon)
	defer silent.Stop()
	defer context.AfterFunc(ctx, c.abandon)()
	var asking sync.WaitGroup
	asking.Go(func() { c.ask(p) })
	refused := map[int]string{}
	var err error
	for i := 0; i < len(p.records) && err == nil; i++ {
		var v verdict
		if v, err = c.answer(); err == nil && !v.passes() {
			refused[i] = v.reason()
		}
		if !silent.Reset(c.patience) {
			err = errSilentCheck
		}
	}
	if err != nil {
		c.abandon() // or it would be asked for ever
		asking.Wait()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return c.failed(err)
	}
	asking.Wait()
	p.skips = append(p.skips, p.refuse(&RefusedError{Why: refused})...)
	return nil
}

// abandon cuts the command off.
func (c *precheck) abandon() {
	c.kill()
	_ = c.in.Close()
	_ = c.out.Close()
}

// failed adds the last words of the command.
func (c *precheck) failed(err error) error {
	_ = c.cmd.Wait() // which ends the writing of them
	if errors.Is(err, io.EOF) {
		err = fmt.Errorf("the precheck exited: %s", c.cmd.ProcessState)
	}
	if words := c.words.String(); words != "" {
		err = fmt.Errorf("%w; stderr: %s", err, words)
	}
	return err
}

// ask writes the records. If it cannot, there are no answers either.
func (c *precheck) ask(p *parcel) {
	w := bufio.NewWriter(c.in)
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	for i := range p.records {
		if e.Encode(questionOf(positionIn(p.log, p.offsets[i]), &p.records[i])) != nil {
			return
		}
	}
	_ = w.Flush()
}

func (c *precheck) answer() (v verdict, err error) {
	line, err := c.lines.ReadSlice('\n')
	if err != nil {
		return v, err
	}
	if json.Unmarshal(line, &v) != nil || v.OK == nil {
		return v, fmt.Errorf("the precheck printed %q: %w", readable(string(line)), errNoVerdict)
	}
	return v, nil
}

type verdict struct {
	OK     *bool  `json:"ok"`
	Reason string `json:"reason"`
}

func (v verdict) passes() bool { return *v.OK }

func (v verdict) reason() string {
	if why := readable(v.Reason); why != "" {
		return "precheck: " + why
	}
	return "it did not pass the precheck"
}

// question is a record as a precheck gets it.
type question struct {
	Position    delay.Position   `json:"position"`
	Topic       string           `json:"topic"`
	Key         *string          `json:"key"`
	KeyBase64   []byte           `json:"key_base64,omitempty"`
	Value       *string          `json:"value"`
	ValueBase64 []byte           `json:"value_base64,omitempty"`
	Headers     []questionHeader `json:"headers"`
}

type questionHeader struct {
	Name        string  `json:"name"`
	Value       *string `json:"value"`
	ValueBase64 []byte  `json:"value_base64,omitempty"`
}

func questionOf(at delay.Position, r *delay.Outgoing) question {
	q := question{Position: at, Topic: r.Topic, Headers: make([]questionHeader, len(r.Headers))}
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

// readable makes one short line of what a program says.
func readable(s string) string {
	s = strings.Join(strings.FieldsFunc(strings.ToValidUTF8(s, "?"), func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsPrint(r) }), " ")
	if len(s) > precheckReason {
		s = strings.ToValidUTF8(s[:precheckReason], "") + "..."
	}
	return s
}

// lastWords keeps the end of what is written to it.
type lastWords struct{ end []byte }

// Write implements io.Writer.
func (l *lastWords) Write(b []byte) (int, error) {
	l.end = append(l.end, b...)
	if over := len(l.end) - precheckReason; over > 0 {
		l.end = bytes.Clone(l.end[over:])
	}
	return len(b), nil
}

func (l *lastWords) String() string { return readable(string(l.end)) }
