package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// secure is the second listener of a broker that was started for the run.
const secure = "SECURE"

// encrypted sends bursts over TLS and without it, in turns. It needs a broker of its
// own: one that was there already has one listener that we know of.
func (b *bench) encrypted(ctx context.Context) error {
	if b.cluster.server == nil {
		b.say("tls: skipped, because it cannot run with -brokers")
		return nil
	}
	ca := filepath.Join(b.dir, "ca.pem")
	if err := os.WriteFile(ca, b.cluster.server.AuthorityPEM(), 0o600); err != nil {
		return fmt.Errorf("write the CA certificate: %w", err)
	}
	// What warmed the broker up was not encrypted: its first burst over TLS takes twice the
	// time of the next.
	b.say("tls: warm-up of the broker")
	if _, err := b.passOnce(ctx, "tls-warm", burstKind{ca: ca}, b.o.lead); err != nil && !errors.Is(err, errNotPending) {
		return err
	}
	plain, over, err := b.burstPairs(ctx, "tls", burstKind{}, burstKind{ca: ca})
	if err == nil {
		b.reportEncrypted(plain, over)
	}
	return err
}

func (b *bench) reportEncrypted(plain, over []burstRun) {
	n := b.o.records
	rate := func(r burstRun) float64 { return r.burst.rate(n) }
	with, without := median(per(over, rate)), median(per(plain, rate))
	share := ratio(per(over, rate), per(plain, rate))
	b.report.judge(goalTLS, figure{
		Name: "burst: throughput with TLS / without", Value: share,
		Text: fmt.Sprintf("%.2f (%.0f/s against %.0f/s)", share, with, without),
		Runs: per(over, rate), Beside: per(plain, rate),
		Note: "All scheduler connections use TLS 1.3. The broker shares the cores, so the figure includes encryption at both ends.",
	})
}
