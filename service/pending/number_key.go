package pending

import (
	"bytes"
	"context"
	"sync/atomic"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
)

// numberKeys notes which binary forms of a decimal key occur among the records that a search reads. It is safe for concurrent
// use, and nil for any other key.
type numberKeys struct {
	service *Service
	number  []byte
	forms   [][]byte
	seen    []atomic.Bool // for each form
}

func (s *Service) numberKeys(key []byte) *numberKeys {
	forms := notation.NumberKeys(key)
	if forms == nil {
		return nil
	}
	return &numberKeys{service: s, number: key, forms: forms, seen: make([]atomic.Bool, len(forms))}
}

// note ignores a key that the mask hides.
func (n *numberKeys) note(ctx context.Context, rec *delay.Record) {
	if n == nil {
		return
	}
	for i, form := range n.forms {
		if bytes.Equal(rec.Key, form) && !n.seen[i].Load() && n.service.printKey(ctx, rec) == notation.FormatKey(form) {
			n.seen[i].Store(true)
		}
	}
}

// hint names the forms that were seen, or is empty.
func (n *numberKeys) hint() (text string) {
	if n == nil {
		return ""
	}
	for i, form := range n.forms {
		if n.seen[i].Load() {
			text = join(" ", text, notation.NumberHint(n.number, form))
		}
	}
	return text
}
