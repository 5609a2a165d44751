package criu

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

const (
	maxPipeFile = "/proc/sys/fs/pipe-max-size"
	widePipe    = 4 << 20 // bytes; CRIU asks for up to that
)

// WidenPipes lets pipes be as large as CRIU asks for. A dump's pages go through pipes, and with small ones it takes several turns more while
// tasks stand still. Only a CRIU without CAP_SYS_RESOURCE needs that.
var WidenPipes = sync.OnceValue(func() error {
	b, err := os.ReadFile(maxPipeFile)
	if err != nil {
		return fmt.Errorf("widen pipes: %w", err)
	}
	if now, err := strconv.Atoi(strings.TrimSpace(string(b))); err != nil || now >= widePipe || mayExceedLimits() {
		return err
	}
	if err := os.WriteFile(maxPipeFile, []byte(strconv.Itoa(widePipe)), 0); err != nil {
		return fmt.Errorf("widen pipes: %w", err)
	}
	return nil
})

// mayExceedLimits tells whether this process has CAP_SYS_RESOURCE.
func mayExceedLimits() bool {
	status, _ := proc.ReadFile("/proc/self/status")
	return proc.Mask(status, "CapEff")>>unix.CAP_SYS_RESOURCE&1 == 1
}
