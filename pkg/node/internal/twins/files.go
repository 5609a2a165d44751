package twins

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"unsafe"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/fown"
	remap "github.com/checkpoint-restore/go-criu/v7/crit/images/remap-file-path"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// Each open file of the last dump is either *paired* with one that the twins have, or made anew. Then it gets the same changes: a new file
// is one that differs from a blank.

// fileChanges is the part of an [Update] for open files.
type fileChanges struct {
	pairs     pairs
	unfit     map[uint32]error        // why a file of the last dump is not the one that was in its place
	edits     map[uint32][]fileChange // of the files of the last dump
	named     map[naming]error        // the results of sameFile
	explained map[uint32]bool         // the files of the last dump that have no descriptor
	written   map[uint64]bool         // see openMemfd
	instances map[uint32]instance

	// The agent's descriptors. They are -1 until they are opened.
	own     map[uint32]int // by the id in the early dump
	made    map[uint32]int // by that in the last
	others  map[uint32]int // the other ends of new pipes and connections, by the same
	mapped  map[opening]int
	memfds  map[uint64]int          // new ones, by inode
	deleted map[uint32]*deletedFile // by the number of their images

	unwatches []func() error
	makers    []func(*opener) error
	sockets   []uint32 // those that CRIU makes
	contents  []func() error
	owned     []uint32 // new files that name a process for their signals
}

type fileChange func(fd int) error

// pairs says which open file of the early dump each of the last dump is. Their ids differ.
type pairs struct {
	early, last map[uint32]uint32 // each by the other's id
}

type naming struct {
	in       *dump
	was, now uint32
}

func newFileChanges() fileChanges {
	return fileChanges{
		pairs: pairs{map[uint32]uint32{}, map[uint32]uint32{}}, unfit: map[uint32]error{}, edits: map[uint32][]fileChange{}, named: map[naming]error{},
		explained: map[uint32]bool{}, written: map[uint64]bool{}, memfds: map[uint64]int{}, deleted: map[uint32]*deletedFile{}, instances: map[uint32]instance{},
		own: map[uint32]int{}, made: map[uint32]int{}, others: map[uint32]int{}, mapped: map[opening]int{},
	}
}

func closeAll[K comparable](fds map[K]int) {
	for _, fd := range fds {
		unix.Close(fd)
	}
	clear(fds)
}

func (f *fileChanges) closeFiles() {
	closeAll(f.own)
	closeAll(f.made)
	closeAll(f.others)
	closeAll(f.mapped)
	closeAll(f.memfds)
	for _, d := range f.deleted {
		unix.Close(d.fd)
		closeAll(d.noFollow)
	}
	clear(f.deleted)
}

// pair returns false if either is another already, or no update makes one the other.
func (u *Update) pair(was, now uint32) bool {
	a, hasEarly := u.pairs.early[now]
	if _, hasLast := u.pairs.last[was]; hasEarly || hasLast {
		return hasEarly && a == was
	}
	var err error
	switch {
	case u.last.files[now] == nil && was == now: // the dump has one of those that are alike, and that only sleepers hold
		err = u.stale[was]
	case u.stale[was] != nil && u.early.files[was].GetIfy() == nil:
		err = u.stale[was]
	default:
		var a, b *fdinfo.FileEntry
		if a, b, err = u.comparable(u.early, was, now); err == nil {
			var changes []fileChange
			if changes, err = u.compareFile(a, b, was, now); err == nil && len(changes) > 0 {
				u.edits[now] = changes
			}
		}
	}
	if err != nil {
		u.unfit[now] = err
		return false
	}
	u.pairs.early[now], u.pairs.last[was] = was, now
	return true
}

// describe is for messages.
func describe(f *fdinfo.FileEntry) string {
	if f.GetReg() != nil {
		return fmt.Sprintf("%q", f.Reg.GetName())
	}
	return "a file of the kind " + strings.ToLower(f.GetType().String())
}

// field finds one in the part of an entry that is for its kind. It is nil if that has none, or this program does not know the kind.
func field(f *fdinfo.FileEntry, name protoreflect.Name) (part protoreflect.Message, d protoreflect.FieldDescriptor) {
	for of, v := range f.ProtoReflect().Range {
		if of.Message() != nil {
			part = v.Message()
			d = part.Descriptor().Fields().ByName(name)
		}
	}
	return part, d
}

// take clears a numeric field of that part, and returns its value.
func take(f *fdinfo.FileEntry, name protoreflect.Name) (value uint64) {
	if part, d := field(f, name); d != nil {
		value = part.Get(d).Uint()
		part.Clear(d)
	}
	return value
}

func ownerOf(f *fdinfo.FileEntry) *fown.FownEntry {
	if part, d := field(f, "fown"); d != nil {
		return part.Get(d).Message().Interface().(*fown.FownEntry)
	}
	return nil
}

// anonymous is a copy of an entry without its id and size.
func anonymous(f *fdinfo.FileEntry) *fdinfo.FileEntry {
	f = proto.CloneOf(f)
	f.Id = nil
	take(f, "id")
	take(f, "size")
	if f.GetType() == typePidfd {
		inner := criuimg.TakeMessage(f, fieldPidfd)
		criuimg.TakeNumber(inner, pidfdID)
		criuimg.AddMessage(f, fieldPidfd, inner)
	}
	return f
}

// comparable returns such copies of an entry of a dump, and of one of the last.
func (u *Update) comparable(in *dump, was, now uint32) (a, b *fdinfo.FileEntry, err error) {
	if in.files[was] == nil || u.last.files[now] == nil {
		return nil, nil, errors.New("the images lack a file")
	}
	x, y := in.remaps[was], u.last.remaps[now]
	same := func() bool {
		if x.GetRemapType() == remap.RemapType_GHOST {
			return bytes.Equal(in.rest[deletedImage(x)], u.last.rest[deletedImage(y)])
		}
		return x.GetRemapType() != remap.RemapType_LINKED && x.GetRemapId() == y.GetRemapId()
	}
	if (x == nil) != (y == nil) || x != nil && (x.GetRemapType() != y.GetRemapType() || !same()) {
		err = errors.New("it is deleted, and was not or has changed")
	}
	return anonymous(in.files[was]), anonymous(u.last.files[now]), err
}

// sameFile compares files that are mapped, or named by another entry. The first is of either dump.
func (u *Update) sameFile(in *dump, was, now uint32) error {
	err, known := u.named[naming{in, was, now}]
	if known {
		return err
	}
	a, b, err := u.comparable(in, was, now)
	if err == nil {
		take(a, "pos")
		take(b, "pos")
		err = differ(a, b)
	}
	if err == nil && in == u.early {
		err = u.stale[was]
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", describe(in.files[was]), err)
	}
	u.named[naming{in, was, now}], u.explained[now] = err, u.explained[now] || err == nil
	return err
}

// compareFiles follows the pairing of the descriptors.
func (u *Update) compareFiles() error {
	queues, err := u.readQueues()
	if err != nil {
		return err
	}
	u.pairMoved()
	u.pairInFlight(queues)
	if err := errors.Join(u.planTables(), u.planClients()); err != nil {
		return err
	}
	if err := errors.Join(u.planQueues(queues), u.planPipes(pipeImage, fdinfo.FdTypes_PIPE), u.planPipes(fifoImage, fdinfo.FdTypes_FIFO)); err != nil {
		return err
	}
	for id, f := range u.last.files {
		_, paired := u.pairs.early[id]
		_, made := u.made[id]
		unused := strings.HasPrefix(path.Base(f.GetReg().GetName()), "link_remap.") // the source has put another name in its place
		if !paired && !made && !u.explained[id] && !unused {
			return errors.Join(fmt.Errorf("%s is new", describe(f)), u.unfit[id])
		}
		var err error
		if f.Epfd != nil {
			err = u.compareEpoll(id)
		}
		for _, change := range u.edits[id] {
			err = errors.Join(err, u.change(id, change))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", describe(f), err)
		}
	}
	return nil
}

// hold has the agent take a descriptor of a file of the early dump before anything changes.
func (u *Update) hold(was uint32) error {
	if u.holders[was] == nil {
		return errors.New("it has changed or moved, and no twin has a descriptor of it")
	}
	u.own[was] = -1
	return nil
}

// descriptor is the agent's of a file of the last dump.
func (u *Update) descriptor(id uint32) int {
	if was, paired := u.pairs.early[id]; paired {
		return u.own[was]
	}
	return u.made[id]
}

// change plans one of a file of the last dump.
func (u *Update) change(id uint32, use fileChange) error {
	u.contents = append(u.contents, func() error {
		if err := use(u.descriptor(id)); err != nil {
			return fmt.Errorf("%s: %w", describe(u.last.files[id]), err)
		}
		return nil
	})
	if was, paired := u.pairs.early[id]; paired {
		return u.hold(was)
	}
	return nil
}

// holdFiles does what has to be done while all twins have their early descriptors.
func (u *Update) holdFiles() (err error) {
	for was := range u.own {
		if u.own[was], err = u.holders[was].dup(); err != nil {
			return err
		}
	}
	for _, unwatch := range u.unwatches {
		if err := unwatch(); err != nil {
			return err
		}
	}
	return u.unbind()
}

// settable are the flags of an open file that can change.
const settable = unix.O_NONBLOCK | unix.O_APPEND

// compareFile takes the results of anonymous, and their ids. was is 0 for a blank file.
func (u *Update) compareFile(a, b *fdinfo.FileEntry, was, now uint32) (changes []fileChange, err error) {
	if a.GetType() != b.GetType() {
		return nil, errors.New("it is of another kind")
	}
	if x, y := take(a, "flags"), take(b, "flags"); (x^y)&^settable != 0 {
		return nil, errors.New("its flags have changed")
	} else if x != y {
		changes = append(changes, func(fd int) error { _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFL, int(y)); return err })
	}
	if x, y := take(a, "pos"), take(b, "pos"); x != y {
		changes = append(changes, func(fd int) error { _, err := unix.Seek(fd, int64(y), io.SeekStart); return err })
	}
	if x, y := take(a, "counter"), take(b, "counter"); x != y {
		changes = append(changes, func(fd int) error { return setCounter(fd, x, y) })
	}
	if x, y := take(a, "sigmask"), take(b, "sigmask"); x != y {
		changes = append(changes, func(fd int) error { _, err := unix.Signalfd(fd, &unix.Sigset_t{Val: [16]uint64{y}}, 0); return err })
	}
	if x, y := take(a, "regf_id"), take(b, "regf_id"); x != 0 {
		err = u.sameFile(u.early, uint32(x), uint32(y))
	}
	var more []fileChange
	switch {
	case err != nil:
	case b.Tfd != nil:
		more = append(more, func(fd int) error { return u.arm(fd, u.last.files[now].Tfd) })
		disarm(a.Tfd)
		disarm(b.Tfd)
	case b.Epfd != nil: // see compareEpoll
		a.Epfd.Tfd, b.Epfd.Tfd = nil, nil
	case b.Ify != nil:
		more, err = u.compareWatches(a.Ify, b.Ify, u.stale[was] != nil)
	case b.Usk != nil:
		more, err = compareUnix(a.Usk, b.Usk)
	case b.Nlsk != nil:
		more, err = compareOptions(&a.Nlsk.Opts, &b.Nlsk.Opts)
	case b.Tty != nil && was != now && len(u.last.rest["tty-data.img"]) > 8: // which names it by its id
		err = errors.New("a terminal has unread data")
	}
	return append(changes, more...), errors.Join(err, differ(a, b))
}

// setCounter is for an eventfd that is no semaphore.
func setCounter(fd int, was, now uint64) (err error) {
	if was > 0 {
		_, err = unix.Read(fd, make([]byte, 8))
	}
	if err == nil && now > 0 {
		_, err = unix.Write(fd, binary.NativeEndian.AppendUint64(nil, now))
	}
	return err
}

func ioctl[T any](fd int, request uintptr, argument *T) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(unsafe.Pointer(argument))); errno != 0 {
		return errno
	}
	return nil
}
