package storage

import (
	"errors"
	"math/rand/v2"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// From linux/fs.h, linux/quota.h and linux/dqblk_xfs.h.
const (
	getFSXattr     = 0x801c581f // FS_IOC_FSGETXATTR
	setFSXattr     = 0x401c5820 // FS_IOC_FSSETXATTR
	projectInherit = 0x200      // FS_XFLAG_PROJINHERIT

	getQuota        = 0x800007   // Q_GETQUOTA
	setQuota        = 0x800008   // Q_SETQUOTA
	getQuotaState   = 'X'<<8 + 8 // Q_XGETQSTATV
	projectType     = 2          // PRJQUOTA
	projectEnforced = 1 << 5     // FS_QUOTA_PDQ_ENFD
	validLimits     = 5          // QIF_LIMITS
	quotaBlock      = 1024       // bytes in a unit of a space limit
)

type fsxattr struct {
	flags, _, _, project, _ uint32
	_                       [8]byte
}

type dqblk struct {
	maxBlocks, _, bytes, maxInodes, _, inodes, _, _ uint64
	valid                                           uint32
}

// firstProject begins the ids that we hand out, far above those that administrators choose.
const firstProject = 1 << 30

// projectQuota is that of ext4 and XFS. The kernel lets nobody in a user namespace change a file's project.
type projectQuota struct{}

func (projectQuota) name() string { return "project" }

func quotactl[T any](fd int, command, id uint32, arg *T) error {
	_, _, errno := unix.Syscall6(unix.SYS_QUOTACTL_FD, uintptr(fd), uintptr(command<<8|projectType), uintptr(id), uintptr(unsafe.Pointer(arg)), 0, 0)
	if errno != 0 {
		return os.NewSyscallError("quotactl", errno)
	}
	return nil
}

// hasProjectQuota is false inside another project: a root could not be renamed there.
func hasProjectQuota(dir int) bool {
	state := struct {
		version, _ uint8
		flags      uint16
		_          [156]byte
	}{version: 1}
	var attr fsxattr
	return quotactl(dir, getQuotaState, 0, &state) == nil && state.flags&projectEnforced != 0 &&
		ioctl(dir, getFSXattr, &attr) == nil && attr.flags&projectInherit == 0
}

// mkdir takes a new project for each root, since a node may hold several of one container.
func (projectQuota) mkdir(path string) error {
	if err := os.Mkdir(path, 0o755); err != nil {
		return err
	}
	return withDir(path, func(dir int) error {
		var attr fsxattr
		if err := ioctl(dir, getFSXattr, &attr); err != nil {
			return err
		}
		for {
			var q dqblk
			attr.project = firstProject + rand.Uint32N(firstProject)
			if err := quotactl(dir, getQuota, attr.project, &q); err != nil && !errors.Is(err, unix.ENOENT) {
				return err
			}
			if q.inodes == 0 {
				attr.flags |= projectInherit
				return ioctl(dir, setFSXattr, &attr)
			}
		}
	})
}

func projectOf(dir int) (uint32, error) {
	var attr fsxattr
	err := ioctl(dir, getFSXattr, &attr)
	if err == nil && attr.project < firstProject {
		err = errNoQuota
	}
	return attr.project, err
}

func (projectQuota) limit(dir int, bytes, inodes uint64) error {
	id, err := projectOf(dir)
	if err != nil {
		return err
	}
	return quotactl(dir, setQuota, id, &dqblk{maxBlocks: bytes / quotaBlock, maxInodes: inodes, valid: validLimits})
}

func (projectQuota) usage(dir int) (Usage, error) {
	var q dqblk
	id, err := projectOf(dir)
	if err == nil {
		err = quotactl(dir, getQuota, id, &q)
	}
	return Usage{q.bytes, q.maxBlocks * quotaBlock, q.inodes, q.maxInodes}, err
}
