package checkpoint

import (
	"fmt"
	"os"
	"path/filepath"

	ipcshm "github.com/checkpoint-restore/go-criu/v7/crit/images/ipc-shm"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sysvshm"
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
	var entries []*ipcshm.IpcShmEntry
	for _, name := range lists {
		// In that of a nested namespace, content lies between the entries, which only CRIU reads.
		if list, err := criuimg.Open(name, &ipcshm.IpcShmEntry{}); err == nil && len(list.Entries) > 0 && list.Entries[0].GetInPagemaps() {
			entries = list.Entries
		}
	}
	for _, e := range entries {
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
	var files []copiedFile
	err := sysvshm.Inside(pid, func() error {
		for _, s := range segments {
			err := sysvshm.WithPath(int(s.id), func(path string) error {
				f, err := os.OpenFile(path, os.O_RDWR, 0)
				if err == nil {
					files = append(files, copiedFile{name: fmt.Sprintf("segment %d of System V", s.id), f: f, size: s.size, runs: s.runs})
				}
				return err
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		closeCopied(files)
		return fmt.Errorf("open System V segments: %w", err)
	}
	return fillFiles(files, store, fill)
}
