package twins

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/fifo"
	pipe_data "github.com/checkpoint-restore/go-criu/v7/crit/images/pipe-data"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

const (
	pipeImage = "pipes-data.img"
	fifoImage = "fifo-data.img"
)

// pipeMaker makes both ends for the first that is planned.
func (u *Update) pipeMaker(id uint32) (maker, error) {
	own := identityOf(u.last.files[id])
	other := uint32(0)
	for _, f := range u.early.files {
		if f.GetPipe().GetPipeId() == uint32(own.number) {
			return nil, errors.New("it is another end of an old pipe")
		}
	}
	for number, f := range u.last.files {
		if end := identityOf(f); number != id && f.Pipe != nil && end.number == own.number {
			if other != 0 || end.access+own.access != unix.O_WRONLY {
				return nil, errors.New("it has more than two ends")
			}
			other = number
		}
	}
	if own.access > unix.O_WRONLY {
		return nil, errors.New("it has more than two ends")
	}
	return u.endMaker(id, other, func(o *opener) ([2]int, error) {
		ends, err := o.pairOf(unix.SYS_PIPE2, 0, 0)
		if err == nil { // as in a restore: the units know only of other owners
			err = unix.Fchown(ends[0], int(u.guest.IDBase()), int(u.guest.IDBase()))
		}
		return [2]int{ends[own.access], ends[1-own.access]}, err
	}), nil
}

// noHangUp tells whether a reader is told of none although there may be no writer. That ends once one has come and gone.
func noHangUp(f *fifo.FifoEntry) bool {
	set, _ := criuimg.TakeNumber(proto.CloneOf(f), fieldNoHangUp)
	return set != 0
}

// onlyReadersWait tells whether a FIFO has such a reader, and no writer.
func (u *Update) onlyReadersWait(pipe uint32) (waits bool) {
	for _, f := range u.last.files {
		if end := f.Fifo; end != nil && end.GetPipeId() == pipe {
			if u.last.files[end.GetRegfId()].GetReg().GetFlags()&unix.O_ACCMODE != unix.O_RDONLY {
				return false
			}
			waits = waits || noHangUp(end)
		}
	}
	return waits
}

// fifoMaker does not wait for the other end.
func (u *Update) fifoMaker(f *fifo.FifoEntry) (maker, error) {
	file, rest := u.last.files[f.GetRegfId()], proto.CloneOf(f)
	flags, owner := int(file.GetReg().GetFlags()), ownerOf(file)
	if criuimg.TakeNumber(rest, fieldNoHangUp); len(rest.ProtoReflect().GetUnknown()) > 0 || flags&unix.O_ASYNC != 0 || owner.GetPid()|owner.GetSignum() != 0 {
		return nil, errors.New("it sends signals, or is of an unknown kind")
	}
	if u.onlyReadersWait(f.GetPipeId()) && !noHangUp(f) {
		return nil, errors.New("only some of its readers have seen a writer")
	}
	return func(o *opener) (int, error) {
		if !noHangUp(f) {
			both, err := o.open(f.GetRegfId(), unix.O_RDWR)
			if err != nil {
				return -1, err
			}
			defer unix.Close(both)
			return o.open(f.GetRegfId(), flags)
		}
		fd, err := o.open(f.GetRegfId(), flags|unix.O_NONBLOCK)
		return fd, errors.Join(err, unix.SetNonblock(fd, flags&unix.O_NONBLOCK != 0))
	}, u.checkPath(f.GetRegfId())
}

// endMaker is for one of two files that one call makes. other is 0 if that is closed.
func (u *Update) endMaker(id, other uint32, both func(*opener) ([2]int, error)) maker {
	if _, planned := u.made[other]; planned {
		return nil
	}
	return func(o *opener) (int, error) {
		ends, err := both(o)
		if other == 0 {
			u.others[id] = ends[1]
		} else {
			u.made[other] = ends[1]
		}
		return ends[0], err
	}
}

// planPipes plans to fill those that have another content or size, or a new end.
func (u *Update) planPipes(image string, kind fdinfo.FdTypes) error {
	type content = criuimg.Record[*pipe_data.PipeDataEntry]
	const usualPipeSize = 16 * memory.PageSize
	filled := map[uint32]bool{}
	var pipes [2]map[uint32]content
	for i, d := range []*dump{u.early, u.last} {
		all, err := criuimg.Records(d.rest[image], &pipe_data.PipeDataEntry{}, (*pipe_data.PipeDataEntry).GetBytes)
		if err != nil {
			return fmt.Errorf("%s: %w", image, err)
		}
		pipes[i] = map[uint32]content{}
		for _, c := range all {
			pipes[i][c.Entry.GetPipeId()] = c
		}
	}
	for id, f := range u.last.files {
		pipe := f.GetPipe().GetPipeId() | f.GetFifo().GetPipeId()
		was, now := pipes[0][pipe], pipes[1][pipe]
		_, made := u.made[id]
		if f.GetType() == kind && now.Entry == nil && (len(was.Data) > 0 || was.Entry != nil && was.Entry.GetSize() != usualPipeSize) {
			return errors.New("a pipe has lost its readers, and so the dump lacks its content")
		}
		if f.GetType() != kind || now.Entry == nil || filled[pipe] || !made && was.Entry.GetSize() == now.Entry.GetSize() && bytes.Equal(was.Data, now.Data) {
			continue
		}
		if filled[pipe] = true; len(now.Entry.ProtoReflect().GetUnknown()) > 0 {
			return errors.New("a pipe is of an unknown kind")
		}
		if len(was.Data) > 0 && len(now.Data) == 0 && kind == fdinfo.FdTypes_FIFO && u.onlyReadersWait(pipe) {
			return errors.New("a FIFO was emptied, and its readers have seen no writer")
		}
		if err := u.change(id, func(fd int) error { return refill(fd, int(now.Entry.GetSize()), now.Data) }); err != nil {
			return fmt.Errorf("a pipe: %w", err)
		}
	}
	return nil
}

// refill takes either end.
func refill(end, size int, content []byte) error {
	had, err := unix.IoctlGetInt(end, unix.TIOCINQ)
	if err != nil || had+len(content) == 0 { // a further writer would show
		_, failed := unix.FcntlInt(uintptr(end), unix.F_SETPIPE_SZ, size)
		return errors.Join(err, failed)
	}
	fd, err := unix.Open(carry.OwnPath(end), unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	whole := func(move func(int, []byte) (int, error), data []byte) error {
		n, err := move(fd, data)
		if err == nil && n != len(data) {
			err = io.ErrShortWrite
		}
		return err
	}
	if err := whole(unix.Read, make([]byte, had)); err != nil {
		return err
	}
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETPIPE_SZ, size); err != nil {
		return err
	}
	return whole(unix.Write, content)
}
