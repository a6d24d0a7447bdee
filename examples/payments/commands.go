package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/retry"
)

const usage = `Charges every payment of a Kafka topic once, however often it is delivered.

  payments           charge payments until Ctrl-C
  payments send      write payments to the topic
  payments ledger    print what was charged, and whether the books balance

Example, with "scheduler dev --topic payments":

  payments send --count 20 --copies 2
  SIMULATE_TEMPORARY=0.5 payments
  payments ledger

SIMULATE_TEMPORARY makes that share of the attempts fail, or those whose key matches, as
pay-1*. SIMULATE_CRASH=3 kills the process at its third charge, when the provider has taken
the money and the ledger does not have it yet.

Flags:
`

type settings struct {
	brokers                          []string
	topic, group, instance, database string
	batch                            batch
}

func run(ctx context.Context, args []string, out io.Writer) error {
	log.SetFlags(0) // Error messages need no timestamp.
	command := "serve"
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		command = args[0]
		args = args[1:]
	}
	s, err := parse(args, out)
	if errors.Is(err, flag.ErrHelp) {
		return nil
	}
	if err != nil {
		return err
	}
	switch command {
	case "serve":
		return serve(ctx, s)
	case "send":
		return send(ctx, s, out)
	case "ledger":
		return show(ctx, s.database, out)
	}
	return fmt.Errorf("there is no command %q, see payments --help", command)
}

func parse(args []string, out io.Writer) (s settings, err error) {
	f := flag.NewFlagSet("payments", flag.ContinueOnError)
	f.SetOutput(out)
	f.Usage = func() {
		fmt.Fprint(out, usage)
		f.PrintDefaults()
	}
	brokers := f.String("brokers", "127.0.0.1:9092", "broker addresses: `host:port[,host:port]`")
	f.StringVar(&s.topic, "topic", "payments", "payments topic")
	f.StringVar(&s.group, "group", "billing", "consumer group; its retries arrive on <topic>-<group>-redelivery")
	f.StringVar(&s.instance, "instance", "", "static member id, unique for each process; avoids a rebalance after a crash")
	f.StringVar(&s.database, "database", "payments.db", "ledger `file`; the simulated provider stores its data next to it")
	f.IntVar(&s.batch.count, "count", 20, "send: number of payments; ids always start at pay-1")
	f.IntVar(&s.batch.copies, "copies", 1, "send: copies of each payment")
	f.IntVar(&s.batch.declined, "declined", 1, "send: number of payments that the provider declines")
	f.IntVar(&s.batch.broken, "broken", 1, "send: number of extra records with invalid JSON")
	if err := f.Parse(args); err != nil {
		return s, err
	}
	if f.NArg() > 0 {
		return s, fmt.Errorf("%q is not expected there: flags come after the command, see payments --help", f.Arg(0))
	}
	s.brokers = strings.Split(*brokers, ",")
	_, err = retry.Simulate(os.Getenv("SIMULATE_TEMPORARY"), nil)
	return s, err
}

// watched wraps h to print each attempt's outcome, and to inject the failures that the environment variable SIMULATE_TEMPORARY
// asks for. The error of retry.Simulate is ignored, because the variable was validated at startup.
func (settings) watched(h retry.Handler) retry.Handler {
	h, _ = retry.Simulate(os.Getenv("SIMULATE_TEMPORARY"), h)
	return func(ctx context.Context, rec *delay.Record) error {
		outcome := "done"
		err := h(ctx, rec)
		if err != nil {
			outcome = err.Error()
		}
		fmt.Printf("%-9s from %s: %s\n", rec.Key, rec.Topic, outcome)
		return err
	}
}
