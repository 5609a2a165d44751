package criu

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	criu_core "github.com/checkpoint-restore/go-criu/v7/crit/images/criu-core"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/inventory"
	ipc_var "github.com/checkpoint-restore/go-criu/v7/crit/images/ipc-var"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/utsns"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// A CRIU that is in the same namespace as what it dumps takes that for the world, and dumps nothing of it. Else it forks a process for each, and looks
// through the connection tracking of the whole host: a third of a small container's freeze. What there is to say of a container's UTS and IPC
// namespaces is a few numbers, and its network is made anew at the target. So CRIU is put into them, and its images are completed here, as it would
// have written them.

// inside are the namespaces that a dumping CRIU joins.
var inside = []struct {
	name string
	flag int
}{{"net", unix.CLONE_NEWNET}, {"ipc", unix.CLONE_NEWIPC}, {"uts", unix.CLONE_NEWUTS}}

// enter moves this thread into those namespaces of a process; with butIPC, only into the other two.
func enter(pid int, butIPC bool) error {
	for _, ns := range inside {
		if butIPC && ns.flag == unix.CLONE_NEWIPC {
			continue
		}
		fd, err := unix.Open(fmt.Sprintf("/proc/%d/ns/%s", pid, ns.name), unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("namespace %s: %w", ns.name, err)
		}
		err = unix.Setns(fd, ns.flag)
		unix.Close(fd)
		if err != nil {
			return fmt.Errorf("enter namespace %s: %w", ns.name, err)
		}
	}
	return nil
}

// ErrSystemV: there are System V IPC objects, which only CRIU can dump.
var ErrSystemV = errors.New("there are System V IPC objects")

// systemV tells by ErrSystemV that this thread's IPC namespace has such objects.
func systemV() error {
	for _, kind := range []string{"shm", "sem", "msg"} {
		b, err := os.ReadFile("/proc/sysvipc/" + kind)
		if errors.Is(err, os.ErrNotExist) {
			continue // this kernel has none at all
		}
		if err != nil {
			return err
		}
		if bytes.Count(b, []byte("\n")) > 1 { // the first line names the columns
			return ErrSystemV
		}
	}
	return nil
}

// MayEnter tells why a CRIU can't dump from inside the namespaces of a process, nil if it can. After [ErrSystemV] it can with Config.DumpsIPC.
func MayEnter(pid int) error {
	return thread.Do(func() error {
		if err := enter(pid, false); err != nil {
			return err
		}
		return systemV()
	})
}

// Namespaces is what a CRIU that was started with Config.Inside leaves out of its images.
type Namespaces struct {
	uts *utsns.UtsnsEntry
	ipc *ipc_var.IpcVarEntry // nil: CRIU has dumped that namespace
}

// LookAround looks at the namespaces of a process that stands still, as it has to until the dump is complete.
func LookAround(pid int) (*Namespaces, error) { return lookAround(pid, false) }

// LookAround is [LookAround] for the namespaces that this CRIU is in.
func (w *Worker) LookAround() (*Namespaces, error) { return lookAround(w.cfg.Inside, w.cfg.DumpsIPC) }

func lookAround(pid int, butIPC bool) (*Namespaces, error) {
	var n Namespaces
	err := thread.Do(func() error {
		err := enter(pid, butIPC)
		if err == nil {
			n.uts, err = utsOf()
		}
		if err != nil || butIPC {
			return err
		}
		if err = systemV(); err == nil {
			n.ipc, err = ipcOf()
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("look at namespaces: %w", err)
	}
	return &n, nil
}

// Complete adds to the images in dir what is missing.
func (n *Namespaces) Complete(dir string) error {
	if err := n.complete(dir); err != nil {
		return fmt.Errorf("complete images: %w", err)
	}
	return nil
}

// The first numbers of images.
const (
	imageCommon    = 0x54564319
	imageUTS       = 0x54473203
	imageIPC       = 0x53115007
	imageInventory = 0x58313116
)

// foreign is added to a namespace's number to get that of another one, which nobody is in.
const foreign = 1 << 20

func (n *Namespaces) complete(dir string) error {
	path := filepath.Join(dir, "inventory.img")
	raw, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	const header = 8
	if len(raw) < header || binary.LittleEndian.Uint32(raw) != imageInventory || int(binary.LittleEndian.Uint32(raw[4:])) != len(raw)-header {
		return errors.New("the inventory is not as expected")
	}
	var inv inventory.InventoryEntry
	if err := proto.Unmarshal(raw[header:], &inv); err != nil {
		return fmt.Errorf("inventory: %w", err)
	}
	// CRIU's own namespaces are those of the tasks. At the target they are not: there, they are to be made.
	host := inv.RootIds
	if host.GetNetNsId() == 0 || host.GetIpcNsId() == 0 || host.GetUtsNsId() == 0 {
		return errors.New("the inventory names no namespaces")
	}
	uts, ipc := host.GetUtsNsId(), host.GetIpcNsId()
	inv.RootIds = proto.Clone(host).(*criu_core.TaskKobjIdsEntry)
	*inv.RootIds.NetNsId += foreign
	*inv.RootIds.UtsNsId += foreign
	if n.ipc != nil {
		*inv.RootIds.IpcNsId += foreign
		err = writeImage(filepath.Join(dir, fmt.Sprintf("ipcns-var-%d.img", ipc)), n.ipc, imageCommon, imageIPC)
	}
	return errors.Join(err,
		writeImage(filepath.Join(dir, fmt.Sprintf("utsns-%d.img", uts)), n.uts, imageCommon, imageUTS),
		writeImage(path, &inv, imageInventory),
	)
}

func writeImage(path string, entry proto.Message, magic ...uint32) error {
	b, err := proto.Marshal(entry)
	if err != nil {
		return err
	}
	var raw []byte
	for _, n := range append(magic, uint32(len(b))) {
		raw = binary.LittleEndian.AppendUint32(raw, n)
	}
	return quick.WriteFile(path, append(raw, b...), 0o600)
}

// utsOf is what CRIU would write of this thread's UTS namespace.
func utsOf() (*utsns.UtsnsEntry, error) {
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		return nil, err
	}
	return &utsns.UtsnsEntry{Nodename: proto.String(unix.ByteSliceToString(u.Nodename[:])), Domainname: proto.String(unix.ByteSliceToString(u.Domainname[:]))}, nil
}

// ipcOf is what CRIU would write of this thread's IPC namespace.
func ipcOf() (*ipc_var.IpcVarEntry, error) {
	var errs []error
	read := func(name string) (out []uint64) {
		b, err := proc.ReadFile("/proc/sys/" + name)
		if err != nil {
			errs = append(errs, err)
			return []uint64{0}
		}
		for _, word := range strings.Fields(b) {
			n, err := strconv.ParseInt(word, 10, 64)
			if err != nil {
				var u uint64
				if u, err = strconv.ParseUint(word, 10, 64); err != nil {
					errs = append(errs, fmt.Errorf("%s: %w", name, err))
				}
				n = int64(u)
			}
			out = append(out, uint64(n))
		}
		if len(out) == 0 {
			errs = append(errs, fmt.Errorf("%s is empty", name))
			return []uint64{0}
		}
		return out
	}
	u32 := func(name string) *uint32 { return proto.Uint32(uint32(read(name)[0])) }
	u64 := func(name string) *uint64 { return proto.Uint64(read(name)[0]) }
	e := &ipc_var.IpcVarEntry{
		MsgCtlmax: u32("kernel/msgmax"), MsgCtlmnb: u32("kernel/msgmnb"), MsgCtlmni: u32("kernel/msgmni"), AutoMsgmni: u32("kernel/auto_msgmni"),
		ShmCtlmax: u64("kernel/shmmax"), ShmCtlall: u64("kernel/shmall"), ShmCtlmni: u32("kernel/shmmni"), ShmRmidForced: u32("kernel/shm_rmid_forced"),
		MqQueuesMax: u32("fs/mqueue/queues_max"), MqMsgMax: u32("fs/mqueue/msg_max"), MqMsgsizeMax: u32("fs/mqueue/msgsize_max"),
		MqMsgDefault: u32("fs/mqueue/msg_default"), MqMsgsizeDefault: u32("fs/mqueue/msgsize_default"),
	}
	for _, n := range read("kernel/sem") {
		e.SemCtls = append(e.SemCtls, uint32(n))
	}
	return e, errors.Join(errs...)
}
