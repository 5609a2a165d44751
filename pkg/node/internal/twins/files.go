package twins

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"unsafe"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	pipe_data "github.com/checkpoint-restore/go-criu/v7/crit/images/pipe-data"
	remap "github.com/checkpoint-restore/go-criu/v7/crit/images/remap-file-path"
	sk_packet "github.com/checkpoint-restore/go-criu/v7/crit/images/sk-packet"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// pairs says which open file of the early dump each of the last dump is. Their ids differ.
type pairs struct {
	early, last map[uint32]uint32    // each by the other's id
	holder      map[uint32]carry.Ref // a descriptor that stays, by the id in the last dump
	named       map[[2]uint32]error  // the results of sameFile
}

func newPairs() pairs {
	return pairs{map[uint32]uint32{}, map[uint32]uint32{}, map[uint32]carry.Ref{}, map[[2]uint32]error{}}
}

// pair returns false if either is another already.
func (p pairs) pair(was, now uint32) bool {
	a, hasEarly := p.early[now]
	if _, hasLast := p.last[was]; hasEarly || hasLast {
		return hasEarly && a == was
	}
	p.early[now], p.last[was] = was, now
	return true
}

// describe is for messages.
func describe(f *fdinfo.FileEntry) string {
	if f.GetReg() != nil {
		return fmt.Sprintf("%q", f.Reg.GetName())
	}
	return "a file of the kind " + strings.ToLower(f.GetType().String())
}

// details returns the part of an entry that is for its kind; nil if this program does not know that.
func details(f *fdinfo.FileEntry) (part protoreflect.Message) {
	for field, v := range f.ProtoReflect().Range {
		if field.Message() != nil {
			part = v.Message()
		}
	}
	return part
}

// take clears a numeric field of those details, and returns its value.
func take(f *fdinfo.FileEntry, name protoreflect.Name) (value uint64) {
	if part := details(f); part != nil {
		if field := part.Descriptor().Fields().ByName(name); field != nil {
			value = part.Get(field).Uint()
			part.Clear(field)
		}
	}
	return value
}

// comparable returns copies of two entries without their ids and sizes.
func (u *Update) comparable(was, now uint32) (a, b *fdinfo.FileEntry, err error) {
	if a, b = proto.CloneOf(u.early.files[was]), proto.CloneOf(u.last.files[now]); a == nil || b == nil {
		return nil, nil, errors.New("the images lack a file")
	}
	for _, f := range []*fdinfo.FileEntry{a, b} {
		f.Id = nil
		take(f, "id")
		take(f, "size")
	}
	x, y := u.early.remaps[was], u.last.remaps[now]
	if (x == nil) != (y == nil) || x != nil && (x.GetRemapType() == remap.RemapType_LINKED || x.GetRemapType() != y.GetRemapType() || x.GetRemapId() != y.GetRemapId()) {
		err = errors.New("it was deleted")
	}
	return a, b, err
}

// sameFile compares files that are mapped, or named by another entry.
func (u *Update) sameFile(was, now uint32) error {
	err, known := u.pairs.named[[2]uint32{was, now}]
	if known {
		return err
	}
	a, b, err := u.comparable(was, now)
	if err == nil {
		take(a, "pos")
		take(b, "pos")
		err = differ(a, b)
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", describe(u.early.files[was]), err)
	}
	u.pairs.named[[2]uint32{was, now}] = err
	return err
}

// compareFiles follows the pairing of the descriptors.
func (u *Update) compareFiles() error {
	if err := u.compareSocketQueues(); err != nil {
		return err
	}
	if err := u.planTables(); err != nil {
		return err
	}
	for _, now := range slices.Sorted(maps.Keys(u.last.files)) {
		if was, ok := u.pairs.early[now]; ok {
			if err := u.compareFile(was, now); err != nil {
				return fmt.Errorf("%s: %w", describe(u.last.files[now]), err)
			}
		}
	}
	named := map[uint32]bool{}
	for pair, err := range u.pairs.named {
		named[pair[1]] = named[pair[1]] || err == nil
	}
	for id, f := range u.last.files {
		_, connection := slices.BinarySearch(u.connections, id)
		unused := strings.HasPrefix(path.Base(f.GetReg().GetName()), "link_remap.") // the source has put another name in its place
		if _, paired := u.pairs.early[id]; !paired && !named[id] && !connection && !unused {
			return fmt.Errorf("%s is new", describe(f))
		}
	}
	return errors.Join(u.comparePipes(pipeImage, fdinfo.FdTypes_PIPE), u.comparePipes(fifoImage, fdinfo.FdTypes_FIFO))
}

// change plans a change of an open file, through a duplicate of a twin's descriptor.
func (u *Update) change(id uint32, use func(fd int) error) error {
	at, ok := u.pairs.holder[id]
	if !ok {
		return errors.New("it has changed, and no process has kept its descriptor")
	}
	u.contents = append(u.contents, func() error { return u.with(at, use) })
	return nil
}

func (s *Set) with(at carry.Ref, use func(fd int) error) error {
	p, err := s.guest.Process(at.PID)
	if err != nil {
		return err
	}
	return carry.File{Process: p, FD: at.FD}.With(use)
}

func (u *Update) compareFile(was, now uint32) error {
	a, b, err := u.comparable(was, now)
	if err != nil {
		return err
	}
	var changes []func(fd int) error
	const settable = unix.O_NONBLOCK | unix.O_APPEND
	if x, y := take(a, "flags"), take(b, "flags"); (x^y)&^settable != 0 {
		return errors.New("its flags have changed")
	} else if x != y {
		changes = append(changes, func(fd int) error { _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFL, int(y)); return err })
	}
	if x, y := take(a, "pos"), take(b, "pos"); x != y {
		changes = append(changes, func(fd int) error { _, err := unix.Seek(fd, int64(y), io.SeekStart); return err })
	}
	if x, y := take(a, "counter"), take(b, "counter"); x != y {
		changes = append(changes, func(fd int) error { return setCounter(fd, x, y) })
	}
	if x, y := take(a, "regf_id"), take(b, "regf_id"); x|y != 0 {
		err = u.sameFile(uint32(x), uint32(y))
	}
	switch {
	case a.GetType() != b.GetType():
	case b.Tfd != nil:
		timer := u.last.files[now].Tfd
		changes = append(changes, func(fd int) error { return u.arm(fd, timer) })
		disarm(a.Tfd)
		disarm(b.Tfd)
	case b.Epfd != nil:
		err = u.compareEpoll(now, a.Epfd.Tfd, b.Epfd.Tfd)
		a.Epfd.Tfd, b.Epfd.Tfd = nil, nil
	case b.Ify != nil:
		for _, w := range slices.Concat(a.Ify.Wd, b.Ify.Wd) {
			w.Id = nil
		}
	case b.Tty != nil && was != now && len(u.last.rest["tty-data.img"]) > 8: // which names it by its id
		err = errors.New("a terminal has unread data")
	}
	if err = errors.Join(err, differ(a, b)); err != nil {
		return err
	}
	if len(changes) > 0 && signals(u.last.files[now]) {
		return errors.New("it has changed, and sends signals")
	}
	for _, change := range changes {
		err = errors.Join(err, u.change(now, change))
	}
	return err
}

// signals tells whether a change of a file could raise SIGIO or SIGURG.
func signals(f *fdinfo.FileEntry) bool {
	part := details(f)
	if part == nil {
		return true
	}
	field := part.Descriptor().Fields().ByName("fown")
	if field == nil {
		return false
	}
	owner := part.Get(field).Message()
	return owner.Get(owner.Descriptor().Fields().ByName("pid")).Uint() != 0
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

const (
	pipeImage   = "pipes-data.img"
	fifoImage   = "fifo-data.img"
	socketImage = "sk-queues.img"
)

var queueImages = []string{pipeImage, fifoImage, socketImage}

// compareSocketQueues also pairs the files that are in flight.
func (u *Update) compareSocketQueues() error {
	type packet = criuimg.Record[*sk_packet.SkPacketEntry]
	var queues [2]map[uint32][]packet
	for i, d := range []*dump{u.early, u.last} {
		all, err := criuimg.Records(d.rest[socketImage], &sk_packet.SkPacketEntry{}, (*sk_packet.SkPacketEntry).GetLength)
		if err != nil {
			return fmt.Errorf("%s: %w", socketImage, err)
		}
		queues[i] = map[uint32][]packet{}
		for _, p := range all {
			queues[i][p.Entry.GetIdFor()] = append(queues[i][p.Entry.GetIdFor()], p)
			p.Entry.IdFor = nil
		}
	}
	same := func(a, b packet) bool {
		for i := range min(len(a.Entry.Scm), len(b.Entry.Scm)) {
			if !slices.EqualFunc(a.Entry.Scm[i].Rights, b.Entry.Scm[i].Rights, u.pairs.pair) {
				return false
			}
			a.Entry.Scm[i].Rights, b.Entry.Scm[i].Rights = nil, nil
		}
		return bytes.Equal(a.Data, b.Data) && proto.Equal(a.Entry, b.Entry)
	}
	for progress := true; progress; { // a socket in flight has a queue too
		progress = false
		for now, queue := range queues[1] {
			if was, paired := u.pairs.early[now]; paired && slices.EqualFunc(queues[0][was], queue, same) {
				delete(queues[0], was)
				delete(queues[1], now)
				progress = true
			} else if paired {
				return errors.New("the queue of a unix socket has changed")
			}
		}
	}
	if len(queues[0])+len(queues[1]) > 0 {
		return errors.New("the queue of a unix socket has changed")
	}
	return nil
}

// comparePipes plans to replace the content of those that have another.
func (u *Update) comparePipes(image string, kind fdinfo.FdTypes) error {
	type content = criuimg.Record[*pipe_data.PipeDataEntry]
	var pipes [2]map[uint32]content
	for i, d := range []*dump{u.early, u.last} {
		all, err := criuimg.Records(d.rest[image], &pipe_data.PipeDataEntry{}, (*pipe_data.PipeDataEntry).GetBytes)
		if err != nil {
			return fmt.Errorf("%s: %w", image, err)
		}
		pipes[i] = map[uint32]content{}
		for _, c := range all {
			pipes[i][c.Entry.GetPipeId()], c.Entry.Bytes = c, nil
		}
	}
	for id, now := range pipes[1] {
		was, ok := pipes[0][id]
		if !ok || !proto.Equal(was.Entry, now.Entry) {
			return errors.New("a pipe is new, or has another size")
		}
		if bytes.Equal(was.Data, now.Data) {
			continue
		}
		if err := u.refill(kind, id, len(was.Data), now.Data); err != nil {
			return fmt.Errorf("a pipe: %w", err)
		}
	}
	return nil
}

func (u *Update) refill(kind fdinfo.FdTypes, pipe uint32, had int, content []byte) (err error) {
	var reader, writer uint32
	for id, f := range u.last.files {
		if f.GetType() != kind || f.GetPipe().GetPipeId()|f.GetFifo().GetPipeId() != pipe {
			continue
		}
		if f.Fifo != nil {
			f = u.last.files[f.Fifo.GetRegfId()]
		}
		flags := f.GetPipe().GetFlags() | f.GetReg().GetFlags()
		if f == nil || signals(f) || flags&unix.O_DIRECT != 0 {
			return errors.New("its content has changed, and it sends signals or has packets")
		}
		if _, held := u.pairs.holder[id]; held && flags&unix.O_PATH == 0 {
			if flags&unix.O_ACCMODE != unix.O_WRONLY {
				reader = id
			}
			if flags&unix.O_ACCMODE != unix.O_RDONLY {
				writer = id
			}
		}
	}
	whole := func(n int, err error) func(int) error {
		return func(want int) error {
			if err == nil && n != want {
				return io.ErrShortWrite
			}
			return err
		}
	}
	if had > 0 {
		err = u.change(reader, func(fd int) error { return whole(unix.Read(fd, make([]byte, had)))(had) })
	}
	if len(content) > 0 {
		err = errors.Join(err, u.change(writer, func(fd int) error { return whole(unix.Write(fd, content))(len(content)) }))
	}
	return err
}
