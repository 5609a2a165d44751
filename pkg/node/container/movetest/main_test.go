package movetest

import (
	"context"
	"fmt"
	"os"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/node/container"
	"github.com/vzcluster/vzcluster/pkg/node/pidtest"
	"github.com/vzcluster/vzcluster/pkg/node/sharedmem"
)

// asHost in its environment makes this binary a host of the lan.
const asHost = "VZ_MOVETEST_HOST"

// TestMain makes this binary what a host needs beside its agent, or runs the tests.
func TestMain(m *testing.M) {
	switch {
	case len(os.Args) == 4 && os.Args[1] == "console-keeper":
		exitOn(container.RunConsoleKeeper(context.Background(), os.Args[2], os.Args[3]))
		return
	case len(os.Args) > 1 && os.Args[1] == "lazy-pages":
		exitOn(lazyPages(os.Args[2:]))
		return
	case len(os.Args) == 2 && os.Args[1] == "memory-allocator":
		exitOn(sharedmem.Allocate())
		return
	case os.Getenv(asHost) != "":
		exitOn(serveHost(os.Args[1:]))
		return
	case os.Geteuid() != 0:
		fmt.Println("SKIP: moving containers needs root")
		return
	}
	pidtest.Run(func() int {
		code := m.Run()
		exitOn(cleanCgroups())
		return code
	})
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "movetest:", err)
		os.Exit(1)
	}
}
