package web

import (
	"crypto/sha256"
	"errors"
	"slices"
	"sync"
)

const rememberedForms = 64

var errInterrupted = errors.New("the action was interrupted: check its outcome before you repeat it")

// once makes form posts idempotent: a repeated post gets the response of the first. Each rendered form has a random hidden field,
// so two posts are identical only after a double click or a reload.
type once struct {
	mu    sync.Mutex
	forms []*form // oldest first
}

type form struct {
	key      [sha256.Size]byte
	done     chan struct{} // closed when the fields below are set
	response Response
	err      error
}

func (o *once) do(content string, action func() (Response, error)) (Response, error) {
	f, first := o.find(sha256.Sum256([]byte(content)))
	if !first {
		<-f.done
		return f.response, f.err
	}
	defer func() {
		if f.err != nil {
			o.forget(f) // so that the operator can try again
		}
		close(f.done)
	}()
	f.response, f.err = action()
	return f.response, f.err
}

func (o *once) find(key [sha256.Size]byte) (f *form, first bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if i := slices.IndexFunc(o.forms, func(f *form) bool { return f.key == key }); i >= 0 {
		return o.forms[i], false
	}
	if len(o.forms) == rememberedForms {
		o.forms = slices.Delete(o.forms, 0, 1)
	}
	f = &form{key: key, done: make(chan struct{}), err: errInterrupted} // err is overwritten unless the action panics
	o.forms = append(o.forms, f)
	return f, true
}

func (o *once) forget(f *form) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.forms = slices.DeleteFunc(o.forms, func(other *form) bool { return other == f })
}
