package container

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"unsafe"

	ipcshm "github.com/checkpoint-restore/go-criu/v7/crit/images/ipc-shm"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// largeSegment is the size in bytes from which a filler's several processors make up for its start.
const largeSegment = 16 << 20

// sysvSegment is System V shared memory that CRIU restores empty.
type sysvSegment struct {
	id   uint32
	size int64
	runs []memory.Run
}

// emptyLargeSegments takes the pages of large segments out of the images that were completed from a page store. [fillSegments] has to follow.
func emptyLargeSegments(images string) (all []sysvSegment, err error) {
	lists, _ := filepath.Glob(filepath.Join(images, "ipcns-shm-*.img")) // without a match CRIU fills them
	if len(lists) != 1 {
		return nil, nil
	}
	list, err := criuimg.Open(lists[0], &ipcshm.IpcShmEntry{})
	if err != nil {
		return nil, nil // content may lie between its entries, which only CRIU reads
	}
	for _, e := range list.Entries {
		if e.GetSize() < largeSegment || !e.GetInPagemaps() || e.GetHugetlbFlag() != 0 {
			continue
		}
		s := sysvSegment{id: e.GetDesc().GetId(), size: int64(e.GetSize())}
		image := filepath.Join(images, fmt.Sprintf("pagemap-shmem-%d.img", s.id))
		m, err := pagemap.Read(image)
		if err == nil {
			err = pagemap.Map{PagesID: m.PagesID}.Write(image)
		}
		if err != nil {
			return nil, fmt.Errorf("segment %d of System V: %w", s.id, err)
		}
		for first, n := range m.Pages().Runs() {
			s.runs = append(s.runs, memory.Run{Space: memory.Space{Shared: true, ID: uint64(s.id)}, First: first, Pages: n})
		}
		all = append(all, s)
	}
	return all, nil
}

// fillSegments puts those pages in their place. The container is restored, and held.
func fillSegments(segments []sysvSegment, pid int, store *pagestore.Store, fill filler) error {
	if len(segments) == 0 {
		return nil
	}
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/ipc", pid))
	if err != nil {
		return fmt.Errorf("open System V segments: %w", err)
	}
	defer ns.Close()
	var files []copiedFile
	err = thread.Do(func() error {
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWIPC); err != nil {
			return os.NewSyscallError("setns", err)
		}
		for _, s := range segments {
			f, err := s.open()
			if err != nil {
				return err
			}
			files = append(files, copiedFile{name: fmt.Sprintf("segment %d of System V", s.id), f: f, size: s.size, runs: s.runs})
		}
		return nil
	})
	if err != nil {
		closeCopied(files)
		return fmt.Errorf("open System V segments: %w", err)
	}
	return fillFiles(files, store, fill)
}

// open returns the file behind the segment, which only a mapping leads to. The thread is in the segment's namespace.
func (s sysvSegment) open() (*os.File, error) {
	b, err := unix.SysvShmAttach(int(s.id), 0, unix.SHM_RDONLY)
	if err != nil {
		return nil, os.NewSyscallError("shmat", err)
	}
	first := uintptr(unsafe.Pointer(&b[0]))
	end := (first + uintptr(len(b)) + memory.PageSize - 1) &^ (memory.PageSize - 1)
	f, err := os.OpenFile(fmt.Sprintf("/proc/self/map_files/%x-%x", first, end), os.O_RDWR, 0)
	if errDetach := unix.SysvShmDetach(b); errDetach != nil {
		return nil, errors.Join(err, os.NewSyscallError("shmdt", errDetach), f.Close())
	}
	return f, err
}
