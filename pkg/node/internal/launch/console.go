package launch

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// ConnectOutput has the waiting init open the console as its standard output and error. A descriptor from the agent would belong to a
// mount of the host, which CRIU cannot dump. Init also changes to dir, unless that is empty: libcontainer would do so before the volumes
// are mounted.
func ConnectOutput(output *os.File, dir string) error {
	var failure []byte
	err := output.SetDeadline(time.Now().Add(time.Minute))
	if err == nil {
		_, err = output.WriteString(dir + "\x00")
	}
	if err == nil {
		failure, err = io.ReadAll(io.LimitReader(output, 256))
	}
	if err != nil {
		return fmt.Errorf("connect init to the console: %w", err)
	}
	if len(failure) > 0 {
		return fmt.Errorf("its user cannot enter its working directory, %.200q: %s; give another --workdir or --user", dir, failure)
	}
	return nil
}

// awaitConsole is init's side of ConnectOutput. It runs beside libcontainer's set-up.
func awaitConsole() {
	agent := os.NewFile(3, "agent")
	defer agent.Close()
	dir, err := bufio.NewReader(agent).ReadString(0)
	if err != nil {
		return
	}
	fd, err := unix.Open("/dev/console", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil || unix.Dup3(fd, 2, 0) != nil || unix.Dup3(fd, 1, 0) != nil {
		os.Exit(1)
	}
	if dir = dir[:len(dir)-1]; dir == "" {
		return
	}
	// This process still has descriptors of the host, to which /proc/self/fd would lead.
	fd, err = unix.Openat2(unix.AT_FDCWD, dir, &unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_MAGICLINKS})
	if err == nil {
		err = unix.Fchdir(fd)
	}
	if err != nil {
		fmt.Fprint(agent, err)
		os.Exit(1)
	}
}
