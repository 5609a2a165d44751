package launch

import (
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// process is a running launcher.
type process struct {
	child    *os.Process
	control  *net.UnixConn
	sessions int // under [Launcher.mu]
}

func startProcess(program string) (*process, error) {
	control, theirs, err := connect(unix.SOCK_SEQPACKET)
	if err != nil {
		return nil, err
	}
	defer theirs.Close()
	cmd := &exec.Cmd{Path: program, Args: []string{launcherName}, Env: []string{"GOMAXPROCS=1"}, Dir: "/", ExtraFiles: []*os.File{theirs},
		SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	if err := cmd.Start(); err != nil {
		control.Close()
		return nil, err
	}
	go func() { _ = cmd.Wait() }() // its sessions notice the end
	return &process{child: cmd.Process, control: control}, nil
}

// pass gives the launcher its ends of a session, and closes them here, so that its death shows.
func (p *process) pass(patience time.Duration, conn, handover *os.File) error {
	defer conn.Close()
	defer handover.Close()
	err := p.control.SetWriteDeadline(time.Now().Add(patience))
	if err == nil {
		_, _, err = p.control.WriteMsgUnix([]byte{1}, unix.UnixRights(int(conn.Fd()), int(handover.Fd())), nil)
	}
	return err
}

// kill may be repeated.
func (p *process) kill() {
	_ = p.child.Kill()
	p.control.Close()
}
