package main

import (
	"context"
	"fmt"
	"time"
)

const (
	// The value sizes, in bytes, in the measurement "budget". One record in every bigEvery is big, and the others are small.
	smallValue = 1000
	bigValue   = 100_000
	bigEvery   = 1000

	// namedBudget is the memory budget per record, in bytes, in the measurement "named-memory". It is generous, so that a scheduler
	// that needs too much per record shows that in the report, instead of filling its budget and ceasing to read.
	namedBudget = 100
	leastBudget = 32 << 20
)

func mixedSize(number int) int {
	if number%bigEvery == bigEvery-1 {
		return bigValue
	}
	return smallValue
}

// overBudget measures the peak resident memory while far more is pending than fits in the budget.
// The peak covers reading the records, idling and a restart.
func (b *bench) overBudget(ctx context.Context) {
	b.say("budget: %d records of %d bytes, every %dth of %d", b.o.large, smallValue, bigEvery, bigValue)
	f := b.fixture(ctx)
	defer f.close()
	p := f.start(ctx, settings{})
	b.fill(ctx, f.source, b.o.large, recipe{target: f.target, due: dueFar(), size: mixedSize}.make)
	settledPeak := func() int64 {
		p.awaitPending(ctx, b.o.large)
		sleep(ctx, b.o.settle)
		return p.usage().peak
	}
	peak := settledPeak()
	p.Kill()
	p.start()
	peak = max(peak, settledPeak())
	documented := must(p.status(ctx)).Budget.Process
	b.report.judge(goalOverBudget, quotientFigure("memory: peak RSS / documented total", float64(peak)/float64(documented)).detail("%d MiB of %d MiB", peak>>20, documented>>20))
}

// namedMemory measures the live heap per pending record that has a delay-name and whose payload is not in memory.
func (b *bench) namedMemory(ctx context.Context) {
	n := b.o.large
	b.say("named-memory: %d records", n)
	f := b.fixture(ctx)
	defer f.close()
	budget := max(n*namedBudget, leastBudget)
	p := f.start(ctx, settings{budget: fmt.Sprintf("%dMiB", budget>>20)})
	none := p.liveHeap(ctx)
	b.fill(ctx, f.source, n, recipe{target: f.target, due: dueFar(), named: true}.make)
	p.awaitPending(ctx, n)

	// Push the named records' payloads out of memory, by writing records that are due sooner and together have twice the budget's
	// size.
	soon := time.Now().Add(b.o.lead)
	b.fill(ctx, f.source, 2*budget/bigValue, generator(recipe{target: f.target, due: at(soon), size: func(int) int { return bigValue }}.make).from(n))
	sleep(ctx, time.Until(soon)+b.o.settle)
	s := p.awaitPending(ctx, n)
	if s.far() != n {
		check(fmt.Errorf("evict the payloads: only %d of %d records are without payload: give it more time with -lead", s.far(), n))
	}
	each := (p.liveHeap(ctx) - none) / float64(n)
	b.profileHeap(ctx, p, "named-memory")
	b.report.judge(goalNamedRecord, valueFigure(fmt.Sprintf("memory: live heap per named record without payload, %s pending", short(n)), byteCount, each).
		detail("charged to the budget: %.1f", float64(s.Budget.Used)/float64(n)))
}
