// Package launch creates a container's init, and is the main function of the processes that this takes.
//
// One launcher runs libcontainer's side of all starts. It is not the agent, since a start that fails can leave a thread in the container's mount
// namespace for good. libcontainer would make init a child of the launcher, but only a child of its [monitor] keeps its exit status whoever else
// is killed. So the process that libcontainer starts only hands its descriptors and its environment over to the agent, which starts the real one
// below a monitor. Init inherits nothing else from the launcher.
//
// These processes run from this package's init function, in vznode-helper or in the agent's own program.
package launch

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"runtime"

	"github.com/opencontainers/runc/libcontainer"
	"github.com/opencontainers/runc/libcontainer/configs"
	_ "github.com/opencontainers/runc/libcontainer/nsenter" // the C part that enters namespaces before Go's threads start

	"github.com/vzcluster/vzcluster/pkg/node/internal/monitor"
)

// Request describes the init to create.
type Request struct {
	StateRoot, CTID string
	Config          *configs.Config
	Args, Env       []string
	UID, GID        int
	Groups          []int
}

// CreateInit returns when init waits to be executed. parent must name all cgroups of the request's configuration. moveThread is called on the
// thread that the monitor comes from. Pass output to [ConnectOutput] once the container has its console, then close it.
func (l *Launcher) CreateInit(req Request, parent monitor.Config, moveThread func()) (output *os.File, err error) {
	s, err := l.open()
	if err != nil {
		return nil, fmt.Errorf("launcher: %w", err)
	}
	defer func() { l.close(s, err == nil) }()
	s.setDeadline(l.startPatience)
	lost := func(err error) error {
		s.process.kill() // or it might go on with this start after the clean-up
		return fmt.Errorf("the launcher was killed or hangs; start the container again: %w", err)
	}
	if err := json.NewEncoder(s.conn).Encode(req); err != nil {
		return nil, lost(err)
	}
	output, waitEnd, refused := takeOver(s.handover, req.Config.Rootfs, parent, moveThread)
	var failure string
	if err = json.NewDecoder(s.conn).Decode(&failure); err != nil {
		err = lost(err)
	} else if refused != nil && (failure == "" || !errors.Is(refused, errNoHandover)) {
		err = refused
	} else if failure != "" {
		err = errors.New(failure)
	}
	switch {
	case err == nil:
		waitEnd()
		return output, nil
	case refused == nil:
		go waitEnd() // the clean-up ends a process that hangs
		output.Close()
	}
	return nil, err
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
	if len(os.Args) == 1 && os.Args[0] == launcherName {
		serve() // does not return
	}
}

// The main goroutine keeps the main thread to itself. libcontainer opens a container's mount sources on a thread that it moves into the
// container's mount namespace and throws away afterwards; Go can't throw the main thread away. If that one were taken, the agent would
// live on with its /proc/self in a container, and the container's mounts would stay until the agent ends.
func init() { runtime.LockOSThread() }
