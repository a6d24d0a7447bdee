// Command print prints the version of the source tree in the current directory, for the Makefile.
package main

import (
	"context"
	"fmt"
	"os"

	"delay-scheduler/internal/base/version"
)

func main() {
	fmt.Fprintln(os.Stdout, version.OfSource(context.Background(), "."))
}
