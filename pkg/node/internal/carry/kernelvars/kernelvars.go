// Package kernelvars has the unit for the sysctls outside net that a container can write and CRIU does not know, such as kernel.pid_max from
// Linux 6.14 on. It has no list of them, and asks the kernel.
package kernelvars

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

const (
	dir        = "/proc/sys/"
	namespaces = unix.CLONE_NEWPID | unix.CLONE_NEWIPC | unix.CLONE_NEWUTS
	timeout    = 10 * time.Second
)

// elsewhere are carried by CRIU, or by another unit. Those below user take CAP_SYS_RESOURCE, which no container has.
var elsewhere = strings.Fields(`kernel/ns_last_pid kernel/auto_msgmni kernel/msgmax kernel/msgmnb kernel/msgmni kernel/sem
	kernel/shm_rmid_forced kernel/shmall kernel/shmmax kernel/shmmni
	fs/mqueue/msg_default fs/mqueue/msg_max fs/mqueue/msgsize_default fs/mqueue/msgsize_max fs/mqueue/queues_max`)

// ofIPC belong to the IPC namespace, which a thread can enter.
var ofIPC = []string{"kernel/msg_next_id", "kernel/sem_next_id", "kernel/shm_next_id"}

var known struct {
	sync.Mutex
	defaults map[string]string
}

// defaults returns the values in new namespaces. Their root is nobody on the host, so none of the host's own settings is among them.
func defaults() (map[string]string, error) {
	known.Lock()
	defer known.Unlock()
	if known.defaults != nil {
		return known.defaults, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	nobody := []syscall.SysProcIDMap{{HostID: 65534, Size: 1}}
	run := func(args ...string) (string, error) {
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Dir, cmd.Env, cmd.SysProcAttr = dir, []string{}, &syscall.SysProcAttr{
			Cloneflags: unix.CLONE_NEWUSER | namespaces, UidMappings: nobody, GidMappings: nobody, GidMappingsEnableSetgroups: true, Credential: &syscall.Credential{},
		}
		out, err := cmd.Output()
		if err != nil {
			err = fmt.Errorf("%s in new namespaces: %w", args[0], err)
		}
		return string(out), err
	}
	names, err := run(strings.Fields(`find . ( -path ./net -o -path ./user -o -path ./fs/binfmt_misc -o ! -readable ) -prune -o -type f -writable -printf %P\n`)...)
	if err != nil {
		return nil, err
	}
	found := map[string]string{}
	for name := range strings.FieldsSeq(names) {
		if !slices.Contains(elsewhere, name) {
			if found[name], err = run("cat", name); err != nil {
				return nil, err
			}
		}
	}
	known.defaults = found
	return found, nil
}

// Carries is how an agent names to another the settings that its kernel keeps for each container.
func Carries() (kinds []string) {
	all, _ := defaults() // then it takes none
	for _, name := range slices.Sorted(maps.Keys(all)) {
		kinds = append(kinds, kind(name))
	}
	return kinds
}

func kind(name string) string { return "sysctl:" + name }

// open returns the container's own file of a setting. The kernel chooses it by the namespaces of who opens it, and no thread can enter a PID namespace.
func open(g *carry.Guest, name string) (file *os.File, err error) {
	if slices.Contains(ofIPC, name) {
		err = g.Inside(func() (err error) {
			file, err = os.OpenFile(dir+name, os.O_RDWR, 0)
			return err
		})
		return file, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", `exec 3<"$0" && echo && read -r _`, dir+name)
	cmd.Env = []string{}
	hold, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	opened, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	err = thread.Do(func() error {
		pidfd, err := unix.PidfdOpen(g.Init, 0)
		if err != nil {
			return os.NewSyscallError("pidfd_open", err)
		}
		defer unix.Close(pidfd)
		if err := unix.Setns(pidfd, namespaces); err != nil {
			return os.NewSyscallError("setns", err)
		}
		return cmd.Start()
	})
	if err == nil {
		if _, err = bufio.NewReader(opened).ReadByte(); err == nil {
			file, err = os.OpenFile(fmt.Sprintf("/proc/%d/fd/3", cmd.Process.Pid), os.O_RDWR, 0)
		}
		hold.Close()
		_ = cmd.Wait() // its read fails
	}
	if err != nil {
		return nil, fmt.Errorf("open the container's sysctl %s: %w", name, err)
	}
	return file, nil
}

// files opens all settings, once for a guest.
func files(g *carry.Guest) (map[string]*os.File, error) {
	type key struct{}
	return carry.Keep(g, key{}, func() (map[string]*os.File, error) {
		all, err := defaults()
		if err != nil && g.IDBase() == 0 { // such a host may forbid user namespaces
			return nil, nil
		}
		opened := map[string]*os.File{}
		for name := range all {
			file, err := open(g, name)
			if err != nil {
				return nil, err
			}
			g.Defer(func() { file.Close() })
			opened[name] = file
		}
		return opened, err
	})
}

// Changed returns the container's settings that differ from those of new namespaces.
func Changed(g *carry.Guest) (map[string]string, error) {
	opened, err := files(g)
	changed := map[string]string{}
	for name, file := range opened {
		var text bytes.Buffer
		if _, err := text.ReadFrom(io.NewSectionReader(file, 0, 1<<20)); err != nil {
			return nil, err
		}
		if usual, _ := defaults(); text.String() != usual[name] { // files has got them
			changed[name] = text.String()
		}
	}
	return changed, err
}

// Unit carries the settings that were changed.
type Unit struct{ Values map[string]string }

// Name implements [carry.Unit].
func (*Unit) Name() string { return "kernel-settings" }

// Arm opens the files, which takes new processes, and refuses a target whose kernel has one value for all.
func (u *Unit) Arm(g *carry.Guest) error { return u.Save(g) }

// Save implements [carry.Saver].
func (u *Unit) Save(g *carry.Guest) (err error) {
	u.Values, err = Changed(g)
	var found []cluster.Blocker
	for _, name := range slices.Sorted(maps.Keys(u.Values)) {
		if g.Require(u, "the sysctl "+name); g.Supported(u) && !g.TargetCarries(kind(name)) {
			reason := "it has changed the sysctl " + name + ", which the target's kernel does not keep for each container"
			found = append(found, cluster.Blocker{Code: "target", Reason: reason, Remedy: "undo that, choose another node, or " + carry.RestartRemedy})
		}
	}
	return carry.Refuse(found, err)
}

// Restore waits until all pids are taken, which may be beyond the limit.
func (u *Unit) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored || len(u.Values) == 0 {
		return nil
	}
	opened, err := files(g)
	for name, value := range u.Values {
		if opened[name] == nil {
			return cmp.Or(err, fmt.Errorf("this kernel does not keep the sysctl %s for each container", name))
		}
		if _, err := opened[name].WriteAt([]byte(value), 0); err != nil {
			return fmt.Errorf("sysctl %s: %w", name, err)
		}
	}
	return nil
}
