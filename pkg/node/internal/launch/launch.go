// Package launch creates a container's init, and is the main function of the two helper processes that this takes.
//
// They run from this package's init function. It imports little, so that most of the program's other packages are not initialized for them.
package launch

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"time"

	"github.com/opencontainers/runc/libcontainer"
	"github.com/opencontainers/runc/libcontainer/configs"
	_ "github.com/opencontainers/runc/libcontainer/nsenter" // the C part that enters namespaces before Go's threads start
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/monitor"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// libcontainer makes init a child of whoever calls it. A short-lived launcher process does that below a monitor, which then inherits init.

// launcherEnv marks this program as a launcher. Descriptor 3 is its socket to the agent, descriptor 4 becomes init's descriptor 3.
const launcherEnv = "_VZ_LAUNCHER"

// Request describes the init to create.
type Request struct {
	StateRoot, CTID string
	Config          *configs.Config
	Args, Env       []string
}

// CreateInit returns when init waits to be executed. Pass output to [ConnectOutput] once the container has its console, then close it.
func CreateInit(req Request, statusFile string, moveThread func()) (output *os.File, err error) {
	conn, theirConn, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	output, theirOutput, err := socketPair()
	if err != nil {
		return nil, errors.Join(err, theirConn.Close())
	}
	cmd := exec.Command("/proc/self/exe", "launcher")
	cmd.Dir, cmd.Env, cmd.ExtraFiles = "/", []string{launcherEnv + "=1", "GOMAXPROCS=1", "GOGC=off"}, []*os.File{theirConn, theirOutput}
	var waitEnd func()
	err = thread.Do(func() (err error) {
		moveThread()
		_, waitEnd, err = monitor.Start(monitor.Config{StatusFile: statusFile}, cmd)
		return err
	})
	theirConn.Close()
	theirOutput.Close()
	if err == nil {
		var failure string
		if err = errors.Join(json.NewEncoder(conn).Encode(req), json.NewDecoder(conn).Decode(&failure)); err != nil {
			err = fmt.Errorf("launcher: %w", err)
		} else if failure != "" {
			err = errors.New(failure)
		}
		waitEnd()
	}
	if err != nil {
		return nil, errors.Join(err, output.Close())
	}
	return output, nil
}

// socketPair returns an end with deadlines for this process and a blocking one for a child.
func socketPair() (ours, theirs *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	_ = unix.SetNonblock(fds[0], true) // cannot fail on a new socket
	return os.NewFile(uintptr(fds[0]), "socket"), os.NewFile(uintptr(fds[1]), "socket"), nil
}

// runLauncher is the launcher's main function.
func runLauncher() {
	unix.CloseOnExec(3)
	unix.CloseOnExec(4)
	conn, output := os.NewFile(3, "agent"), os.NewFile(4, "output")
	err := thread.Do(func() error {
		var req Request
		if err := json.NewDecoder(conn).Decode(&req); err != nil {
			return err
		}
		go func() { // do not outlive the agent: its successor cleans up
			_, _ = io.Copy(io.Discard, conn)
			os.Exit(1)
		}()
		lc, err := libcontainer.Create(req.StateRoot, req.CTID, req.Config)
		if err != nil {
			return err
		}
		const warnings = "3" // a level of logrus; without one, init sends dozens of lines for debugging
		return lc.Start(&libcontainer.Process{Args: req.Args, Env: req.Env, Cwd: "/", Init: true, LogLevel: warnings, ExtraFiles: []*os.File{output}})
	})
	var failure string
	if err != nil {
		failure = err.Error()
	}
	_ = json.NewEncoder(conn).Encode(failure) // if this fails the agent reads end of file
	os.Exit(0)
}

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

// libcontainer starts the first process in a container as this program with the argument "init". Every program that contains this package
// serves that call before it does anything else, so that none can forget to.
func init() {
	if len(os.Args) > 1 && os.Args[1] == "init" && os.Getenv("_LIBCONTAINER_INITTYPE") != "" {
		if os.Getenv("_LIBCONTAINER_INITTYPE") == "standard" && os.Getenv("_LIBCONTAINER_INITPIPE") != "3" { // else it was not given the descriptor
			go awaitConsole()
		}
		libcontainer.Init() // does not return
	}
	if os.Getenv(launcherEnv) != "" {
		runLauncher() // does not return
	}
}

// The main goroutine keeps the main thread to itself. libcontainer opens a container's mount sources on a thread that it moves into the
// container's mount namespace and throws away afterwards; Go can't throw the main thread away. If that one were taken, the agent would
// live on with its /proc/self in a container, and the container's mounts would stay until the agent ends.
func init() { runtime.LockOSThread() }
