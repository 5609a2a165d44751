package checkpoint

import (
	"fmt"
	"path/filepath"

	ipcshm "github.com/checkpoint-restore/go-criu/v7/crit/images/ipc-shm"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sysvshm"
)

// sysvSegment is System V shared memory that the agent fills in CRIU's place.
type sysvSegment struct {
	copiedFile
	id    uint32
	ahead prefilled
}

func segmentImage(images string, id uint32) string {
	return filepath.Join(images, fmt.Sprintf("pagemap-shmem-%d.img", id))
}

// claimSystemV finds the large segments in images whose pages are in the store.
func (m *sharedMemory) claimSystemV(images string, idBase uint32) error {
	lists, _ := filepath.Glob(filepath.Join(images, "ipcns-shm-*.img")) // without a match CRIU fills them
	var entries []*ipcshm.IpcShmEntry
	for _, name := range lists {
		// In that of a nested namespace, content lies between the entries, which only CRIU reads.
		if list, err := criuimg.Open(name, &ipcshm.IpcShmEntry{}); err == nil && len(list.Entries) > 0 && list.Entries[0].GetInPagemaps() {
			entries = list.Entries
		}
	}
	for _, e := range entries {
		if e.GetSize() < sysvshm.Large || !e.GetInPagemaps() || e.GetHugetlbFlag() != 0 {
			continue
		}
		d := e.GetDesc()
		s := &sysvSegment{copiedFile: copiedFile{name: fmt.Sprintf("segment %d of System V", d.GetId()), size: int64(e.GetSize())}, id: d.GetId()}
		pages, err := pagemap.Read(segmentImage(images, s.id))
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		want := memory.Segment{
			ID: uint64(s.id), Kind: memory.SystemVSegment, Size: e.GetSize(), Key: int32(d.GetKey()), UID: idBase + d.GetCuid(), GID: idBase + d.GetCgid(),
		}
		s.runs = runsOf(want.ID, pages.Pages())
		s.ahead = takePrefilled(m.segments, s.runs, func(made memory.Segment) bool { return made == want })
		m.systemV = append(m.systemV, s)
	}
	return nil
}

// emptySystemV takes their pages out of the images that CRIU reads.
func (m *sharedMemory) emptySystemV(images string) error {
	for _, s := range m.systemV {
		image := segmentImage(images, s.id)
		pages, err := pagemap.Read(image)
		if err == nil {
			err = pagemap.Map{PagesID: pages.PagesID}.Write(image)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

// finishSystemV gives them what they lack. adopted: the container has those that were made beforehand.
func (m *sharedMemory) finishSystemV(init int, adopted bool) error {
	var files []copiedFile
	for _, s := range m.systemV {
		if adopted && s.ahead.f != nil {
			s.ahead.become(&s.copiedFile)
		} else if err := sysvshm.Inside(init, func() (err error) { s.f, err = sysvshm.Open(int(s.id)); return err }); err != nil {
			closeCopied(files)
			return fmt.Errorf("open %s: %w", s.name, err)
		}
		s.ahead.drop()
		files = append(files, s.copiedFile)
	}
	return fillFiles(files, m.store, m.fill)
}
