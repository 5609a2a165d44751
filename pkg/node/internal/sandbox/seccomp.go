package sandbox

import (
	"runtime"

	"github.com/opencontainers/runc/libcontainer/configs"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
)

// deniedSyscalls fail with EPERM in every container. A system container runs a whole distribution, so this is a list of what must not
// be, as with LXC, rather than of what may be: handles of the kernel itself, of its memory, of its tracing, and of other file systems.
var deniedSyscalls = []string{
	// kernel code and boot
	"init_module", "finit_module", "delete_module", "create_module", "query_module", "get_kernel_syms", "kexec_load", "kexec_file_load",
	"bpf", "perf_event_open", "lookup_dcookie", "nfsservctl", "uselib", "ustat", "sysfs", "_sysctl", "vm86", "vm86old",
	// hardware
	"ioperm", "iopl", "pciconfig_read", "pciconfig_write", "pciconfig_iobase",
	// the host's clock and quota, swap and accounting
	"settimeofday", "stime", "clock_settime", "clock_settime64", // adjtimex may read; writing needs CAP_SYS_TIME
	"quotactl", "quotactl_fd", "swapon", "swapoff", "acct",
	// file handles pass by every path check; userfaultfd lengthens races in the kernel
	"open_by_handle_at", "userfaultfd",
	// the kernel's keyring and log; fanotify needs the initial namespace
	"add_key", "request_key", "keyctl", "syslog", "fanotify_init",
	// another's memory policy
	"move_pages", "migrate_pages",
}

// missingSyscalls fail with ENOSYS, so that programs fall back: CRIU cannot dump a ring, and would silently drop Landlock rules.
var missingSyscalls = []string{"io_uring_setup", "io_uring_enter", "io_uring_register", "landlock_create_ruleset"}

// seccompFilter is the filter of a container. With fullSandbox it lets through what is denied only for the sake of live migration.
// Most of a restore runs under it: see criu.Config.ShareFilter.
func seccompFilter(fullSandbox bool) *configs.Seccomp {
	f := &configs.Seccomp{DefaultAction: configs.Allow, Architectures: seccompArchs()}
	deny := func(names []string, errno unix.Errno) {
		for _, n := range names {
			ret := uint(errno)
			f.Syscalls = append(f.Syscalls, &configs.Syscall{Name: n, Action: configs.Errno, ErrnoRet: &ret})
		}
	}
	deny(deniedSyscalls, unix.EPERM)
	denyIoctls := func(errno unix.Errno, requests ...uint64) {
		for _, request := range requests {
			const anySize = 0xc000ffff
			deny([]string{"ioctl"}, errno)
			f.Syscalls[len(f.Syscalls)-1].Args = []*configs.Arg{{Index: 1, Op: configs.MaskEqualTo, Value: anySize, ValueTwo: request & anySize}}
		}
	}
	// EXT4_IOC_MOVE_EXT and XFS_IOC_SWAPEXT exchange the blocks of two files without an event or a time stamp, so no copy would follow.
	denyIoctls(unix.EPERM, 0xc000660f, 0xc000586d)
	denyIoctls(unix.EPERM, 0x40088302) // ZFS_IOC_SETDOSFLAGS can keep the host from removing a file, and no copy has those flags
	if fullSandbox {
		return f
	}
	deny(missingSyscalls, unix.ENOSYS)
	// A copy of a file would lack its encryption, its verity, or F2FS's open transaction. The error is that of a file system without the feature.
	const atomicWrite, volatileWrite, atomicReplace = 0xf501, 0xf503, 0xf519
	denyIoctls(unix.EOPNOTSUPP, unix.FS_IOC_SET_ENCRYPTION_POLICY, unix.FS_IOC_ENABLE_VERITY, atomicWrite, volatileWrite, atomicReplace)
	// CRIU would drop PR_SET_MDWE too. On EINVAL systemd enforces MemoryDenyWriteExecute= with a seccomp filter, which is restored.
	// Syscall user dispatch shows nowhere, and would trap the code that CRIU injects.
	for _, option := range []uint64{unix.PR_SET_MDWE, unix.PR_SET_SYSCALL_USER_DISPATCH} {
		deny([]string{"prctl"}, unix.EINVAL)
		f.Syscalls[len(f.Syscalls)-1].Args = []*configs.Arg{{Index: 0, Op: configs.EqualTo, Value: option}}
	}
	return f
}

// seccompArchs covers every way of entering the kernel that the processor has; another architecture's calls kill the process.
func seccompArchs() []string {
	switch runtime.GOARCH {
	case "amd64":
		return []string{"amd64", "x86", "x32"}
	case "arm64":
		return []string{"arm64", "arm"}
	}
	return []string{runtime.GOARCH}
}

// limitPidfds takes from a filter what the guest is not to have of pidfds. It gets none from sockets, whose peers a restore does not keep.
func limitPidfds(f *configs.Seccomp, allowed guest.Pidfds) {
	switch allowed {
	case guest.WholePidfds:
		return
	case guest.NoPidfds:
		f.Syscalls = append(f.Syscalls, &configs.Syscall{Name: "pidfd_open", Action: configs.Errno, ErrnoRet: new(uint(unix.ENOSYS))})
	case guest.PidfdsWithoutIDs:
		// To systemd ENOMEDIUM means a process without an ID; after the usual errors it would try fstat. For files it passes other flags.
		f.Syscalls = append(f.Syscalls, &configs.Syscall{Name: "name_to_handle_at", Action: configs.Errno, ErrnoRet: new(uint(unix.ENOMEDIUM)),
			Args: []*configs.Arg{{Index: 4, Op: configs.EqualTo, Value: unix.AT_EMPTY_PATH}}})
	}
	option := func(name uint64) []*configs.Arg {
		return []*configs.Arg{{Index: 1, Op: configs.EqualTo, Value: unix.SOL_SOCKET}, {Index: 2, Op: configs.EqualTo, Value: name}}
	}
	f.Syscalls = append(f.Syscalls,
		&configs.Syscall{Name: "setsockopt", Action: configs.Errno, ErrnoRet: new(uint(unix.ENOPROTOOPT)), Args: option(unix.SO_PASSPIDFD)},
		&configs.Syscall{Name: "getsockopt", Action: configs.Errno, ErrnoRet: new(uint(unix.ENOPROTOOPT)), Args: option(unix.SO_PEERPIDFD)})
}
