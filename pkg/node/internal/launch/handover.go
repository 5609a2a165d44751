package launch

// #include "handover.h"
import "C"

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/monitor"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

const (
	launcherName = C.VZ_LAUNCHER_NAME // its only argument, which libcontainer passes on
	mostFiles    = C.VZ_MOST_FILES    // in one message
)

// errNoHandover says that a start has ended before it came that far. The launcher knows why.
var errNoHandover = errors.New("libcontainer's process has ended early")

// takeOver receives what handover.c sends, and starts that process anew below a monitor. Its descriptor 3 is the other end of output.
func takeOver(from *net.UnixConn, dir string, parent monitor.Config, moveThread func()) (output *os.File, waitEnd func(), err error) {
	env, files, err := receive(from)
	if errors.Is(err, io.EOF) {
		return nil, nil, errNoHandover
	}
	if err != nil {
		return nil, nil, fmt.Errorf("take over libcontainer's process: %w", err)
	}
	defer closeAll(files)
	output, theirOutput, err := socketPair(unix.SOCK_STREAM)
	if err != nil {
		return nil, nil, err
	}
	defer theirOutput.Close()
	cmd := exec.Command("/proc/self/fd/"+strconv.Itoa(3+len(files)), "init")
	cmd.Dir, cmd.Env = dir, strings.Split(strings.TrimSuffix(env, "\x00"), "\x00")
	cmd.ExtraFiles = slices.Concat([]*os.File{theirOutput}, files[1:], files[:1])
	err = thread.Do(func() (err error) {
		moveThread()
		if err = allowAllCPUs(); err == nil {
			_, waitEnd, err = monitor.Start(parent, cmd)
		}
		return err
	})
	if err != nil {
		return nil, nil, errors.Join(err, output.Close())
	}
	return output, waitEnd, nil
}

// allowAllCPUs lifts this thread's affinity, as libcontainer has done for its own process: only the cpuset confines a container.
func allowAllCPUs() error {
	mask := bytes.Repeat([]byte{0xff}, 1024) // the most that a kernel can have; a [unix.CPUSet] is smaller
	if _, _, errno := unix.Syscall(unix.SYS_SCHED_SETAFFINITY, 0, uintptr(len(mask)), uintptr(unsafe.Pointer(&mask[0]))); errno != 0 {
		return os.NewSyscallError("sched_setaffinity", errno)
	}
	return nil
}
