// Vznode-helper has the parts of vznode that run in a new process for each container. See package helper.
package main

import (
	"fmt"
	"os"

	"github.com/vzcluster/vzcluster/pkg/node/internal/helper"
	_ "github.com/vzcluster/vzcluster/pkg/node/internal/launch" // the init functions of these two serve their processes
	_ "github.com/vzcluster/vzcluster/pkg/node/unpack"
)

func main() {
	if len(os.Args) != 2 || os.Args[1] != "--version" {
		fmt.Fprintln(os.Stderr, "error: vznode starts this program by itself; its only flag is --version")
		os.Exit(2)
	}
	fmt.Print(helper.Version())
}
