package launch

import (
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// ConnectOutput has the waiting init open the console as its standard output and error. A descriptor from the agent would belong to a
// mount of the host, which CRIU cannot dump.
func ConnectOutput(output *os.File) error {
	err := output.SetDeadline(time.Now().Add(time.Minute))
	if err == nil {
		_, err = output.Write([]byte{1})
	}
	if err == nil {
		_, err = io.Copy(io.Discard, output)
	}
	if err != nil {
		return fmt.Errorf("connect init to the console: %w", err)
	}
	return nil
}

// awaitConsole is init's side of ConnectOutput. It runs beside libcontainer's set-up.
func awaitConsole() {
	agent := os.NewFile(3, "agent")
	defer agent.Close()
	if _, err := agent.Read(make([]byte, 1)); err != nil {
		return
	}
	fd, err := unix.Open("/dev/console", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil || unix.Dup3(fd, 2, 0) != nil || unix.Dup3(fd, 1, 0) != nil {
		os.Exit(1)
	}
}
