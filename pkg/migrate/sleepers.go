package migrate

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/zeebo/blake3"

	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
)

// The images of processes that were dumped ahead go over once for each connection, while the container runs. One line of each manifest covers them.

const setSleepers = "sleepers"

// aheadDumper is an optional interface of a [memory.Source], whose engine can dump sleeping processes while the container runs.
type aheadDumper interface {
	DumpAhead(ctx context.Context)
	// SleepersImages are those that the dumps will lack, in the order of their names.
	SleepersImages() (paths []string)
}

// dumpAhead comes after the rounds of memory, which stop each process once.
func (s *Source) dumpAhead(ctx context.Context) error {
	d, ok := s.mem.source.(aheadDumper)
	if !ok || s.post || s.sleepers != nil {
		return nil
	}
	d.DumpAhead(ctx)
	defer s.out.Guard(ctx)()
	var sent []File
	out := s.files()
	for _, path := range d.SleepersImages() {
		f, err := out.file(ctx, path, setSleepers, filepath.Base(path), 0)
		if err != nil {
			return fmt.Errorf("transfer: %w", err)
		}
		sent = append(sent, f)
	}
	if err := out.flush(); err != nil {
		return fmt.Errorf("transfer: %w", err)
	}
	s.sleepers = sumOfSleepers(sent)
	return nil
}

// sumOfSleepers is their line of the manifest; nil if there are none.
func sumOfSleepers(files []File) []File {
	if len(files) == 0 {
		return nil
	}
	sum, h := File{Set: setSleepers, Name: "all"}, blake3.New()
	for _, f := range slices.SortedFunc(slices.Values(files), func(a, b File) int { return cmp.Compare(a.Name, b.Name) }) { // a large one overtakes small ones
		sum.Size += f.Size
		fmt.Fprintln(h, f.Name, f.Digest)
	}
	sum.Digest = hex.EncodeToString(h.Sum(nil))
	return []File{sum}
}

func (t *Target) sleepersDir() string { return t.images() + asleep.Suffix }

// sleepersReceiver has their sum ready when the freeze comes.
type sleepersReceiver struct {
	*fileReceiver
	sum    []File
	summed int // files
}

func (t *Target) expectSleepers() (r sleepersReceiver, err error) {
	dir, err := makeImagesDir(t.cfg.ImagesDir, filepath.Base(t.sleepersDir()))
	if err == nil {
		r.fileReceiver, err = newReceiver(map[string]string{setSleepers: dir}, t.imageLimit())
	}
	return r, err
}

func (r *sleepersReceiver) amidFile() bool { return r.fileReceiver != nil && r.f != nil }

func (r *sleepersReceiver) line() []File {
	if r.fileReceiver != nil && r.summed != len(r.files) {
		r.sum, r.summed = sumOfSleepers(r.files), len(r.files)
	}
	return r.sum
}

// receiverOf returns the one for a set of files.
func (r *receiving) receiverOf(set string) *fileReceiver {
	if set == setSleepers {
		return r.sleepers.fileReceiver
	}
	return r.files
}

// readSleepers is [readFiles] for their line.
func readSleepers(dir string) ([]File, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !os.IsNotExist(err) { // an older agent has made none
		return nil, err
	}
	files := make([]File, len(entries))
	for i, e := range entries {
		files[i] = File{Set: SetImages, Name: e.Name()}
	}
	files, err = readFiles(dir, files)
	return sumOfSleepers(files), err
}
