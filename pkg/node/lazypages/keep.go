package lazypages

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"
)

const (
	// The descriptor of the listening socket that a keeper is started with. Its standard input is open as long as the agent may still need it.
	listenFd = 3
	// That of the container's record, which is locked.
	recordFd = 4

	restored = 0x52535446 // CRIU: every process is restored
	// tries is how many fillers may die before the container is given up.
	tries = 5
)

// KeeperConfig says what a keeper needs to know from the beginning.
type KeeperConfig struct {
	Dir    string   // with the socket, and by the time that CRIU connects the plan and the store
	Cgroup string   // directory of the container's: what is in there is killed if its memory can't be completed
	Record string   // a file that tells how it stands: see [Await] and [Lost]
	Filler []string // starts a process that calls [Fill]; for [Keep] only
}

// keeper holds a duplicate of every descriptor by which memory is filled: without one, missing pages would turn into zeros. It does next to
// nothing else, so that it does not die of anything.
type keeper struct {
	cfg    KeeperConfig
	log    *slog.Logger
	past   []carried   // what a next filler has to hear
	held   map[int]int // userfaultfd by address space
	mark   mark
	record *os.File // the filler has it only for the lock
	line   line
	filler *exec.Cmd
	words  chan carried // of the present filler; closed when it is gone
	died   int
	begun  bool
}

// carried is a word with the descriptor that came or goes with it, or -1.
type carried struct {
	word
	fd int
}

// Keep waits for CRIU to restore a container, and keeps its missing memory until it has been filled. The process that calls it must outlive the
// agent.
func Keep(cfg KeeperConfig, log *slog.Logger) error {
	k := &keeper{cfg: cfg, log: log, held: map[int]int{}, record: os.NewFile(recordFd, cfg.Record)}
	err := k.keep()
	if !errors.Is(err, errLost) {
		err = errors.Join(err, Forget(cfg.Record))
	}
	return err
}

func (k *keeper) keep() error {
	var err error
	if k.mark, err = newMark(); err != nil {
		return err
	}
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("-1000"), 0) // where that is allowed
	if err := k.start(); err != nil {
		return err
	}
	sock, err := accept()
	if err != nil || sock < 0 {
		return errors.Join(err, k.stop())
	}
	if err := k.open(); err != nil {
		return errors.Join(err, k.stop()) // CRIU sees the end of the connection, and kills what it has made
	}
	tasks := make(chan carried)
	go listenToCRIU(sock, tasks)
	return k.run(tasks)
}

// accept waits for CRIU; -1 if the agent does not want it any more.
func accept() (int, error) {
	fds := []unix.PollFd{{Fd: listenFd, Events: unix.POLLIN}, {Fd: 0}}
	for {
		if _, err := unix.Poll(fds, -1); err != nil && !errors.Is(err, unix.EINTR) {
			return -1, fmt.Errorf("poll: %w", err)
		}
		if fds[0].Revents != 0 {
			sock, _, err := unix.Accept4(listenFd, unix.SOCK_CLOEXEC)
			return sock, errors.Join(err, unix.Close(listenFd))
		}
		if fds[1].Revents != 0 {
			return -1, nil
		}
	}
}

// open opens what the filler needs, since the files' names do not last as long.
func (k *keeper) open() error {
	for _, f := range []struct {
		op   op
		name string
		mode int
	}{{opStore, storeLink, unix.O_RDONLY}, {opLate, lateLink, unix.O_RDWR}, {opInherit, InheritFile, unix.O_RDONLY}, {opPlan, planFile, unix.O_RDONLY},
		{opReclaim, reclaimFile, unix.O_RDONLY}} {
		fd, err := unix.Open(filepath.Join(k.cfg.Dir, f.name), f.mode|unix.O_CLOEXEC, 0)
		if (f.op == opLate || f.op == opInherit || f.op == opReclaim) && errors.Is(err, unix.ENOENT) {
			continue // there is nothing of the kind
		}
		if err != nil {
			return fmt.Errorf("open %s: %w", f.name, err)
		}
		k.remember(carried{word{Op: f.op}, fd})
	}
	return nil
}

// remember notes something for later fillers, and tells the present one. That one may be dead: then the next one hears it.
func (k *keeper) remember(p carried) {
	k.past = append(k.past, p)
	_ = k.line.send(p.word, p.fd)
}

// listenToCRIU hands on who is restored, then begin, then the end of the connection.
func listenToCRIU(sock int, out chan<- carried) {
	defer close(out)
	defer unix.Close(sock)
	b, oob := make([]byte, 4), make([]byte, unix.CmsgSpace(4))
	for {
		for n := 0; n < 4; {
			m, err := unix.Read(sock, b[n:])
			if errors.Is(err, unix.EINTR) {
				continue
			}
			if err != nil || m <= 0 {
				return
			}
			n += m
		}
		pid := int(int32(binary.LittleEndian.Uint32(b)))
		switch {
		case pid == restored:
			out <- carried{word{Op: opBegin}, -1}
		case pid > 0: // else a zombie
			_, fd, err := receiveFd(sock, b[:1], oob)
			if err != nil || fd < 0 {
				return
			}
			out <- carried{word{Op: opAdd, Memory: pid}, fd}
		}
	}
}

var errLost = errors.New("its memory can't be completed")

func (k *keeper) run(tasks <-chan carried) error {
	for {
		select {
		case t, ok := <-tasks:
			switch {
			case !ok && !k.begun:
				return errors.Join(errors.New("criu has ended before everything was restored"), k.stop()) // no task has run, and none will
			case !ok:
				tasks = nil
			case t.Op == opBegin:
				k.begun = true
				_ = k.line.send(t.word, -1)
			default:
				k.held[t.Memory] = t.fd
				k.remember(carried{t.word, t.fd})
			}
		case w, ok := <-k.words:
			if ok {
				k.hear(w)
				continue
			}
			err := k.filler.Wait()
			if err == nil && k.begun {
				return nil
			}
			k.died++
			k.log.Warn("a filler has died", "times", k.died, "err", err)
			if k.mark.n.Load() != 0 || k.died > tries {
				return k.giveUp(err)
			}
			if err := k.start(); err != nil {
				return k.giveUp(err)
			}
		}
	}
}

// hear takes note of what the filler says.
func (k *keeper) hear(h carried) {
	switch h.Op {
	case opForked:
		k.held[h.Memory] = h.fd
		k.past = append(k.past, carried{h.word, h.fd})
	case opChanged:
		k.past = append(k.past, carried{h.word, -1})
	case opFilled:
		if fd, ok := k.held[h.Memory]; ok {
			delete(k.held, h.Memory)
			for i := range k.past {
				if k.past[i].fd == fd {
					k.past[i].fd = -1
				}
			}
			_ = unix.Close(fd)
		}
		_ = k.line.send(h.word, -1)
	}
}

// start starts a filler and tells it what has happened so far.
func (k *keeper) start() error {
	ours, theirs, err := newLine()
	if err != nil {
		return err
	}
	defer theirs.Close()
	cmd := exec.Command(k.cfg.Filler[0], k.cfg.Filler[1:]...)
	cmd.Dir, cmd.Stderr, cmd.Env = "/", os.Stderr, append(os.Environ(), cgroupEnv+"="+k.cfg.Cgroup)
	if k.died == 0 {
		cmd.Stdout = os.Stdout // see [Keeper.Ready]
	}
	cmd.ExtraFiles = []*os.File{theirs, k.mark.f, k.record}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start a filler: %w", err)
	}
	os.Stdout.Close() // what it says is the filler's to say
	if k.line.f != nil {
		k.line.f.Close()
	}
	k.line, k.filler, k.words = ours, cmd, make(chan carried, 16)
	go func(words chan<- carried) {
		defer close(words)
		for {
			w, fd, err := ours.receive()
			if err != nil {
				return
			}
			words <- carried{w, fd}
		}
	}(k.words)
	for _, p := range k.past {
		_ = ours.send(p.word, p.fd)
	}
	_ = ours.send(word{Op: opLive}, -1)
	if k.begun {
		_ = ours.send(word{Op: opBegin}, -1)
	}
	return nil
}

// stop ends the filler.
func (k *keeper) stop() error {
	_ = k.filler.Process.Kill()
	for range k.words { // until it is gone
	}
	_ = k.filler.Wait()
	return nil
}

// giveUp kills the container: it must not go on with memory that nobody knows the content of. The descriptors are held until nothing of it is left.
func (k *keeper) giveUp(why error) error {
	k.log.Error("the container is killed: its memory can't be completed", "why", why)
	if _, err := unix.Write(recordFd, []byte(lost)); err != nil {
		k.log.Error("the reason for its exit cannot be recorded", "err", err)
	}
	for {
		pids, err := cgroups.GetAllPids(k.cfg.Cgroup)
		for _, p := range pids {
			_ = unix.Kill(p, unix.SIGKILL) // a frozen one dies when it is thawed, before it does anything
		}
		if len(pids) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist)) {
			return errors.Join(errLost, why)
		}
		time.Sleep(time.Millisecond)
	}
}
