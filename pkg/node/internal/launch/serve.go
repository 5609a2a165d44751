package launch

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"runtime"
	"runtime/debug"

	_ "github.com/opencontainers/cgroups/devices" // without it libcontainer sets no rules for devices
	"github.com/opencontainers/runc/libcontainer"
)

// serve is the launcher's main function. Descriptor 3 is its socket to the agent. It gets the two sockets of a session there for each start.
func serve() {
	runtime.GOMAXPROCS(min(runtime.NumCPU(), 4)) // the variable in its environment is for init
	debug.SetMaxThreads(math.MaxInt32)           // a start takes a few, and a host that boots has many
	_ = os.WriteFile("/proc/self/comm", []byte(launcherName), 0)
	agent, err := asConn(os.NewFile(3, "agent"))
	for err == nil || errors.Is(err, errCutShort) {
		var files []*os.File
		if _, files, err = receive(agent); err == nil {
			go serveStart(files[0], files[1])
		}
	}
	os.Exit(0) // no start outlives the agent: its successor cleans up
}

// serveStart sends one byte when it is ready, reads a request, and answers with the text of the error.
func serveStart(socket, handover *os.File) {
	defer handover.Close()
	conn, err := asConn(socket)
	if err != nil {
		return
	}
	defer conn.Close()
	var req Request
	if _, err := conn.Write([]byte{1}); err != nil || json.NewDecoder(conn).Decode(&req) != nil {
		return
	}
	var failure string
	if err := start(req, handover); err != nil {
		failure = err.Error()
	}
	handover.Close() // the agent reads the answer only after that socket
	_ = json.NewEncoder(conn).Encode(failure)
}

func start(req Request, handover *os.File) (err error) {
	defer func() {
		if p := recover(); p != nil { // libcontainer can panic if init asks for a mount after more than a minute
			err = fmt.Errorf("libcontainer: %v", p)
		}
	}()
	lc, err := libcontainer.Create(req.StateRoot, req.CTID, req.Config)
	if err != nil {
		return err
	}
	const warnings = "3" // a level of logrus; without one, init sends dozens of lines for debugging
	return lc.Start(&libcontainer.Process{Args: req.Args, Env: req.Env, UID: req.UID, GID: req.GID, AdditionalGroups: req.Groups,
		Cwd: "/", Init: true, LogLevel: warnings, ExtraFiles: []*os.File{handover}})
}
