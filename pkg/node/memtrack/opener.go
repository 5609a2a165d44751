package memtrack

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// opener is a process of its own that runs [register]: it traces others, and the agent, which may be their parent and wait for
// their end, must not hear of their stops. It also finishes what it has begun when the agent is killed.
type opener struct {
	conn *net.UnixConn
	cmd  *exec.Cmd
}

const openerFD = 3

func startOpener(command []string) (*opener, error) {
	fds, err := unix.Socketpair(unix.AF_LOCAL, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	ours, theirs := os.NewFile(uintptr(fds[0]), "opener"), os.NewFile(uintptr(fds[1]), "opener")
	defer theirs.Close()
	conn, err := net.FileConn(ours)
	ours.Close()
	if err != nil {
		return nil, err
	}
	o := &opener{conn: conn.(*net.UnixConn), cmd: exec.Command(command[0], command[1:]...)}
	o.cmd.ExtraFiles = []*os.File{theirs}
	o.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := o.cmd.Start(); err != nil {
		conn.Close()
		return nil, err
	}
	return o, nil
}

// openLimit is for a process that is frozen, or has no processor for long, while it runs the call: the opener then finishes alone.
const openLimit = 10 * time.Second

// errOpener: the opener can't be asked any more.
var errOpener = errors.New("no answer from the process that opens userfaultfds")

// send writes a message, with a descriptor unless that is -1.
func send(conn *net.UnixConn, text string, fd int) error {
	var rights []byte
	if fd >= 0 {
		rights = unix.UnixRights(fd)
	}
	_, _, err := conn.WriteMsgUnix([]byte(text), rights, nil)
	return err
}

// receive reads what send has written.
func receive(conn *net.UnixConn) (text string, fd int, err error) {
	msg, oob := make([]byte, 512), make([]byte, unix.CmsgSpace(4))
	n, oobn, _, _, err := conn.ReadMsgUnix(msg, oob) // it sets close-on-exec
	if err != nil {
		return "", -1, err
	}
	if cs, _ := unix.ParseSocketControlMessage(oob[:oobn]); len(cs) == 1 {
		if fds, _ := unix.ParseUnixRights(&cs[0]); len(fds) == 1 {
			return string(msg[:n]), fds[0], nil
		}
	}
	return string(msg[:n]), -1, nil
}

// register is [register] in the opener. The result is a descriptor of its own.
// The request is the pid. The answer is "true" or "false", a space, and the text of an error if there is one.
func (o *opener) register(pid, fd int) (_ int, costly bool, err error) {
	if err = o.conn.SetDeadline(time.Now().Add(openLimit)); err == nil {
		err = send(o.conn, strconv.Itoa(pid), fd)
	}
	var answer string
	if err == nil {
		answer, fd, err = receive(o.conn)
	}
	if err != nil {
		return -1, false, errors.Join(errOpener, err)
	}
	answer, failure, _ := strings.Cut(answer, " ")
	if failure != "" {
		err = errors.New(failure)
	}
	return fd, answer == "true", err
}

// close lets it end, which it does at once unless a process keeps it.
func (o *opener) close() {
	o.conn.Close()
	go func() { _ = o.cmd.Wait() }()
}

// ServeOpener is that process: what the command of [New] has to run. It ends with the tracker.
func ServeOpener() error {
	c, err := net.FileConn(os.NewFile(openerFD, "opener"))
	if err != nil {
		return fmt.Errorf("open userfaultfds: %w", err)
	}
	conn, ok := c.(*net.UnixConn)
	if !ok {
		return errors.New("open userfaultfds: descriptor 3 is no such socket")
	}
	for {
		text, fd, err := receive(conn)
		if err != nil {
			return nil // nobody is there any more
		}
		pid, err := strconv.Atoi(text)
		if err != nil {
			return fmt.Errorf("open userfaultfds: %w", err)
		}
		fd, costly, err := register(pid, fd)
		if text = fmt.Sprint(costly, " "); err != nil {
			text += strings.ToValidUTF8(err.Error(), "")
		}
		err = send(conn, text[:min(len(text), 500)], fd)
		unix.Close(fd)
		if err != nil {
			return nil
		}
	}
}
