package kernel

import (
	"encoding/binary"
	"iter"
	"slices"

	"golang.org/x/sys/unix"
)

const (
	queueHead       Field = "sock.sk_receive_queue.next"
	queueLength     Field = "sock.sk_receive_queue.qlen"
	bufferNext      Field = "sk_buff.next"
	bufferSender    Field = "sk_buff.sk"
	bufferLength    Field = "sk_buff.len"
	bufferTime      Field = "sk_buff.tstamp"
	bufferControl   Field = "sk_buff.cb"
	controlPID      Field = "unix_skb_parms.pid"
	controlFiles    Field = "unix_skb_parms.fp"
	unixAddress     Field = "unix_sock.addr"
	listCount       Field = "scm_fp_list.count"
	listFiles       Field = "scm_fp_list.fp"
	fileInode       Field = "file.f_inode"
	fileFlags       Field = "file.f_flags"
	fileOffset      Field = "file.f_pos"
	fileName        Field = "file.f_path.dentry"
	fileOwner       Field = "file.f_owner"
	fileOwnerInline Field = "file.f_owner.pid" // before Linux 6.12
	ownerPID        Field = "fown_struct.pid"
	nameText        Field = "dentry.d_name.name"
	inodeNumber     Field = "inode.i_ino"
	inodeMode       Field = "inode.i_mode"
	inodeUser       Field = "inode.i_uid"
	inodeLinks      Field = "inode.i_nlink"
	inodeDevice     Field = "inode.i_rdev"
	inodeSuper      Field = "inode.i_sb"
	inodeLocks      Field = "inode.i_flctx"
	superType       Field = "super_block.s_magic"
	locksWhole      Field = "file_lock_context.flc_flock.next"
	locksRanges     Field = "file_lock_context.flc_posix.next"
	locksLeases     Field = "file_lock_context.flc_lease.next"
	fileMount       Field = "file.f_path.mnt"
	mountOuter      Field = "mount.mnt"
	mountID         Field = "mount.mnt_id"
	mountRoot       Field = "vfsmount.mnt_root"
	nameParent      Field = "dentry.d_parent"
	counterFlags    Field = "eventfd_ctx.flags"
)

var queueFields = []Field{
	queueHead, queueLength, bufferNext, bufferSender, bufferLength, bufferTime, bufferControl, controlPID, controlFiles, unixAddress, listCount,
	listFiles, fileInode, fileFlags, fileOffset, fileName, fileOwner, ownerPID, nameText, inodeNumber, inodeMode, inodeUser, inodeLinks,
	inodeDevice, inodeSuper, inodeLocks, superType, locksWhole, locksRanges, locksLeases, counterFlags, fileMount, mountOuter, mountID, mountRoot, nameParent,
}

// Message is one that waits in a unix socket.
type Message struct {
	Empty bool
	// What a recvmsg could ask for beside the data.
	SenderNamed, Credentials, Timestamp bool
	Files                               []File
}

// File is an open file in a message.
type File struct {
	Descriptor
	FileSystem   int64 // the type, as in statfs
	Inode        uint64
	Mode, User   uint32
	Major, Minor uint32 // of a device
	Deleted      bool
	Name         string // the first 16 bytes of the last element of its path
	Semaphore    bool   // it is an eventfd with EFD_SEMAPHORE

	view *view
	at   address
}

// Messages yields those of a unix socket. Unlike MSG_PEEK it sees all, moves no offset, fetches no error and holds no file. If the
// socket is being read meanwhile, the result may be wrong.
func (s Socket) Messages() iter.Seq[Message] {
	return func(yield func(Message) bool) {
		if s.at == 0 {
			return
		}
		head, buffer := s.at+address(s.layout[queueHead].offset), s.along(s.at, queueHead)
		for left := s.Number(queueLength); left > 0 && buffer != head && buffer != 0; left, buffer = left-1, s.along(buffer, bufferNext) {
			control := buffer + address(s.layout[bufferControl].offset)
			m := Message{
				Empty: s.along(buffer, bufferLength) == 0, SenderNamed: s.along(buffer, bufferSender, unixAddress) != 0,
				Credentials: s.along(control, controlPID) != 0, Timestamp: s.along(buffer, bufferTime) != 0,
			}
			const mostFiles = 253 // SCM_MAX_FD
			list := s.along(control, controlFiles)
			for i := range min(uint64(s.along(list, listCount)), mostFiles) {
				m.Files = append(m.Files, s.file(s.follow(list, field{s.layout[listFiles].offset + 8*i, 8})))
			}
			if !yield(m) {
				return
			}
		}
	}
}

func (v *view) file(at address) File {
	const minorBits = 20
	inode := v.along(at, fileInode)
	device := uint32(v.along(inode, inodeDevice))
	f := File{
		view: v, at: at,
		FileSystem: int64(v.along(inode, inodeSuper, superType)), Inode: uint64(v.along(inode, inodeNumber)),
		Mode: uint32(v.along(inode, inodeMode)), User: uint32(v.along(inode, inodeUser)), Major: device >> minorBits, Minor: device & (1<<minorBits - 1),
		Descriptor: v.descriptor(at), Deleted: v.along(inode, inodeLinks) == 0,
	}
	f.Name = v.name(v.along(at, fileName), 16)
	f.Semaphore = f.FileSystem == unix.ANON_INODE_FS_MAGIC && f.Name == "[eventfd]" && v.along(at, fileData, counterFlags)&unix.EFD_SEMAPHORE != 0
	return f
}

// name reads the beginning of a dentry's.
func (v *view) name(dentry address, most int) string {
	var name []byte
	for text := v.along(dentry, nameText); text != 0 && len(name) < most && !slices.Contains(name, 0); {
		name = binary.NativeEndian.AppendUint16(name, uint16(v.number(text, field{uint64(len(name)), 2})))
	}
	return unix.ByteSliceToString(name)
}

// Place returns the ID of the file's mount, and its path below the mount point. A path of more than PATH_MAX bytes lacks its beginning.
func (f File) Place() (mount int, path string) {
	v := f.view
	inner := v.along(f.at, fileMount)
	root := v.along(inner, mountRoot)
	for at := v.along(f.at, fileName); at != root && at != 0 && len(path) < unix.PathMax; at = v.along(at, nameParent) {
		path = "/" + v.name(at, unix.NAME_MAX+1) + path
	}
	return int(v.along(v.outer(inner, mountOuter), mountID)), path
}
