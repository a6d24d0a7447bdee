// Command scheduler delays and retries Kafka records and manages dead letters.
package main

import (
	"context"
	"os"

	"delay-scheduler/service/cli"
)

// version is set by make with -ldflags "-X main.version=...". Other builds derive it from their build information.
var version = "dev"

func main() {
	os.Exit(cli.Run(context.Background(), version, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}
