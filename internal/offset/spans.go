package offset

import "slices"

// spansOf sorts distinct offsets and joins adjacent ones into spans.
func spansOf(offsets []int64) []span {
	if len(offsets) == 0 {
		return nil
	}
	slices.Sort(offsets)
	n := 1
	for i := 1; i < len(offsets); i++ {
		if offsets[i] != offsets[i-1]+1 {
			n++
		}
	}
	out := make([]span, 0, n)
	for i, o := range offsets {
		if i > 0 && out[len(out)-1].to == o {
			out[len(out)-1].to++
			continue
		}
		out = append(out, span{o, o + 1})
	}
	return out
}

// union merges two ascending lists of ranges into a new list, joining ranges that overlap or are adjacent.
func union(a, b []span) []span {
	out := make([]span, 0, len(a)+len(b))
	for len(a)+len(b) > 0 {
		bFirst := len(a) == 0 || len(b) > 0 && b[0].from < a[0].from
		if bFirst {
			a, b = b, a
		}
		if n := len(out); n > 0 && a[0].from <= out[n-1].to {
			out[n-1].to = max(out[n-1].to, a[0].to)
		} else {
			out = append(out, a[0])
		}
		a = a[1:]
	}
	return out
}

// clip returns a new list with the parts of spans that lie in [from, to).
func clip(spans []span, from, to int64) (out []span) {
	for _, sp := range spans {
		sp = span{max(sp.from, from), min(sp.to, to)}
		if sp.from < sp.to {
			out = append(out, sp)
		}
	}
	return out
}

func length(spans []span) int64 { return count(spans, maxOffset) }

// subtract returns the parts of a that are not in b. Both lists must be in ascending order.
func subtract(a, b []span) (out []span) {
	if len(b) == 0 {
		return a
	}
	for _, sp := range a {
		for b = skip(b, sp.from); len(b) > 0 && b[0].from < sp.to; b = b[1:] {
			if sp.from < b[0].from {
				out = append(out, span{sp.from, b[0].from})
			}
			sp.from = b[0].to
			if sp.from >= sp.to {
				break
			}
		}
		if sp.from < sp.to {
			out = append(out, sp)
		}
	}
	return out
}

// appendOffset appends an offset to spans. It changes no existing span, because sets may share them.
func appendOffset(spans []span, offset int64) []span {
	if n := len(spans) - 1; n >= 0 && spans[n].to == offset {
		return append(spans[:n:n], span{spans[n].from, offset + 1})
	}
	return append(spans, span{offset, offset + 1})
}

func contains(spans []span, offset int64) bool {
	_, found := slices.BinarySearchFunc(spans, offset, func(s span, offset int64) int {
		switch {
		case s.to <= offset:
			return -1
		case s.from > offset:
			return 1
		}
		return 0
	})
	return found
}
