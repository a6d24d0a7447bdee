// Command nats publishes and consumes NATS JetStream's scheduled messages for the benchmark,
// which builds it, starts it and calls it through net/rpc. It is a module of its own so that
// the scheduler does not depend on NATS. Its go.mod also pins the server.
//
// The command only passes messages on, and runs until it is killed. The benchmark generates the load and evaluates the result,
// with the same code as for the scheduler.
package main

import (
	"context"
	"flag"
	"fmt"
	"net"
	"net/rpc"
	"os"
)

func main() {
	server := flag.String("server", "", "address of an empty NATS server with JetStream")
	listen := flag.String("listen", "", "address at which the benchmark connects")
	streams := flag.Int("streams", 1, "number of streams that share the messages")
	flag.Parse()
	if err := run(context.Background(), *server, *listen, *streams); err != nil {
		fmt.Fprintln(os.Stderr, "nats:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, server, listen string, streams int) error {
	if server == "" || listen == "" || streams < 1 {
		return fmt.Errorf("-server is %q, -listen %q and -streams %d: give both addresses and at least 1 stream", server, listen, streams)
	}
	client, err := connect(ctx, server, streams)
	if err != nil {
		return err
	}
	if err := rpc.Register(client); err != nil {
		return err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", listen)
	if err != nil {
		return err
	}
	rpc.Accept(listener)
	return nil
}
