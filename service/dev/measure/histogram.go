package measure

import (
	"math"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Histogram counts non-negative values in bounded memory. Percentiles are rounded up, never
// down. The zero value is an empty histogram that is exact below 256 and within 1 % above.
type Histogram struct {
	hdr *hdrhistogram.PackedHistogram // sparse, because a series has many histograms
	max int64                         // the exact maximum; the one that hdr reports is rounded
}

// NewHistogram returns an empty histogram that is exact below 2048 and within 0.1 % above.
func NewHistogram() *Histogram { return &Histogram{hdr: hdrhistogram.NewPacked(1, math.MaxInt64, 3)} }

// Add counts a value. A negative value counts as 0.
func (h *Histogram) Add(v int64) {
	if h.hdr == nil {
		h.hdr = hdrhistogram.NewPacked(1, math.MaxInt64, 2)
	}
	_ = h.hdr.RecordValue(max(v, 0)) // Cannot fail: every non-negative value is in range.
	h.max = max(h.max, v)
}

// Percentile returns the nearest-rank percentile, or 0 if the histogram is empty.
func (h *Histogram) Percentile(p float64) int64 {
	n := float64(h.Count())
	if n == 0 {
		return 0
	}
	// Round the rank up here, because hdrhistogram may round it down, which would understate high percentiles.
	rank := max(math.Ceil(n*p/100), 1)
	return min(h.hdr.ValueAtPercentile(100*rank/n), h.max)
}

// Count returns the number of values.
func (h *Histogram) Count() int {
	if h.hdr == nil {
		return 0
	}
	return int(h.hdr.TotalCount())
}

// Max returns the largest value, or 0 if the histogram is empty.
func (h *Histogram) Max() int64 { return h.max }

// merge adds the values of o. Neither histogram may be empty.
func (h *Histogram) merge(o *Histogram) {
	h.hdr.Merge(o.hdr)
	h.max = max(h.max, o.max)
}
