package storage

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// From linux/btrfs.h.
const (
	btrfsCreateSubvolume = 0x5000940e // BTRFS_IOC_SUBVOL_CREATE
	btrfsLookupInode     = 0xd0009412 // BTRFS_IOC_INO_LOOKUP
	btrfsInfo            = 0x8400941f // BTRFS_IOC_FS_INFO
	btrfsLimitQgroup     = 0x8030942b // BTRFS_IOC_QGROUP_LIMIT
	btrfsSearch          = 0xd0009411 // BTRFS_IOC_TREE_SEARCH
	limitReferenced      = 1          // BTRFS_QGROUP_LIMIT_MAX_RFER
	subvolumeInode       = 256        // of every subvolume's top directory
)

// btrfsSysfs returns the directory in /sys of the file system that dir is on; empty if that is no btrfs.
func btrfsSysfs(dir int) string {
	var info struct {
		_, _ uint64
		id   [16]byte
		_    [992]byte
	}
	var st unix.Statfs_t
	if unix.Fstatfs(dir, &st) != nil || st.Type != unix.BTRFS_SUPER_MAGIC || ioctl(dir, btrfsInfo, &info) != nil {
		return ""
	}
	id := info.id[:]
	return fmt.Sprintf("/sys/fs/btrfs/%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

// qgroups makes each root a subvolume, whose quota group limits its bytes. btrfs does not count inodes.
type qgroups struct{ sysfs string }

func (qgroups) name() string { return "qgroup" }

func (qgroups) mkdir(path string) error {
	var args struct {
		_    int64
		name [4088]byte
	}
	copy(args.name[:len(args.name)-1], filepath.Base(path))
	return withDir(filepath.Dir(path), func(parent int) error { return ioctl(parent, btrfsCreateSubvolume, &args) })
}

func subvolumeOf(dir int) (uint64, error) {
	var st unix.Stat_t
	if err := unix.Fstat(dir, &st); err != nil || st.Ino != subvolumeInode {
		return 0, cmp.Or(err, errNoQuota)
	}
	args := struct {
		tree, inode uint64
		_           [4080]byte
	}{inode: subvolumeInode}
	err := ioctl(dir, btrfsLookupInode, &args)
	return args.tree, err
}

func (qgroups) limit(dir int, bytes, _ uint64) error {
	id, err := subvolumeOf(dir)
	if err != nil {
		return err
	}
	args := struct{ qgroup, flags, referenced, _, _, _ uint64 }{qgroup: id, flags: limitReferenced, referenced: cmp.Or(bytes, math.MaxUint64)}
	return ioctl(dir, btrfsLimitQgroup, &args)
}

// maxSubvolumes bounds what a guest can make each sample cost. With more, its files are walked as if it had no quota.
const maxSubvolumes = 256

func (q qgroups) usage(dir int) (Usage, error) {
	id, err := subvolumeOf(dir)
	read := func(id uint64, name string) uint64 {
		b, rerr := os.ReadFile(fmt.Sprintf("%s/qgroups/0_%d/%s", q.sysfs, id, name))
		n, perr := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64)
		err = errors.Join(err, rerr, perr)
		return n
	}
	u := Usage{MaxBytes: read(id, "max_referenced")}
	for todo, n := []uint64{id}, 0; len(todo) > 0 && err == nil; todo, n = todo[1:], n+1 {
		if n+len(todo) > maxSubvolumes {
			return u, errNoQuota
		}
		var inner []uint64
		inner, err = subvolumesIn(dir, todo[0])
		u.Bytes += read(todo[0], "referenced") + read(todo[0], "rsv_data") // rsv_data is not on the disk yet
		todo = append(todo, inner...)
	}
	return u, err
}

// subvolumesIn lists the subvolumes whose top directories are in another one. dir is any on the file system.
func subvolumesIn(dir int, parent uint64) (ids []uint64, err error) {
	const rootTree, rootRef, headerSize = 1, 156, 32 // BTRFS_ROOT_TREE_OBJECTID, BTRFS_ROOT_REF_KEY, struct btrfs_ioctl_search_header
	for from := uint64(0); ; {
		args := struct {
			tree, minObject, maxObject, minOffset, maxOffset, minTransaction, maxTransaction uint64
			minType, maxType, items, _                                                       uint32
			_                                                                                [4]uint64
			found                                                                            [3992]byte
		}{tree: rootTree, minObject: parent, maxObject: parent, minOffset: from, maxOffset: math.MaxUint64, maxTransaction: math.MaxUint64, minType: rootRef, maxType: rootRef, items: math.MaxUint32}
		if err := ioctl(dir, btrfsSearch, &args); err != nil || args.items == 0 || len(ids) > maxSubvolumes {
			return ids, err
		}
		for rest := args.found[:]; args.items > 0; args.items-- {
			ids = append(ids, binary.NativeEndian.Uint64(rest[16:])) // the key's offset
			rest = rest[headerSize+binary.NativeEndian.Uint32(rest[28:]):]
		}
		from = ids[len(ids)-1] + 1
	}
}
