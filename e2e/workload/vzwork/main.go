// Vzwork is a container's init that notices when it was moved badly: see package workload.
package main

import (
	"fmt"
	"os"

	"github.com/vzcluster/vzcluster/e2e/workload"
)

func main() {
	if len(os.Args) > 1 {
		fmt.Fprintln(os.Stderr, "usage: vzwork\nThe workload of the tests, to be run inside a container. It writes /ledger.")
		os.Exit(2)
	}
	fmt.Fprintln(os.Stderr, "vzwork:", workload.Serve("/ledger"))
	os.Exit(1)
}
