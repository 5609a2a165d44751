package pagestore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
)

// A segment that processes share is restored by CRIU before any of them runs. So that nothing of it has to be copied then, it has a file of its own
// beside the store's, in which each page has the place that it was first given: that file is the image.

const segmentSuffix = ".segment-"

func (s *Store) segmentPath(id uint64) string {
	return s.path + segmentSuffix + strconv.FormatUint(id, 10)
}

// segment returns the store of a segment, and makes it if that is wanted. nil: there is none.
func (s *Store) segment(id uint64, make bool) (*Store, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.segments[id]; p != nil || !make {
		return p, nil
	}
	if s.sealed {
		return nil, errSealed
	}
	if len(s.segments) >= maxSegments {
		return nil, fmt.Errorf("page store: %w: too many segments", ErrFull)
	}
	p, err := create(s.segmentPath(id), s.limit, s.room)
	if err != nil {
		return nil, err
	}
	p.plain = true
	s.segments[id] = p
	return p, nil
}

const maxSegments = 1 << 12

// allSegments calls f for each.
func (s *Store) allSegments(f func(*Store) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, p := range s.segments {
		errs = append(errs, f(p))
	}
	return errors.Join(errs...)
}

func (s *Store) openSegments() error {
	files, err := filepath.Glob(s.path + segmentSuffix + "*")
	for _, f := range files {
		id, perr := strconv.ParseUint(strings.TrimPrefix(f, s.path+segmentSuffix), 10, 64)
		if err = errors.Join(err, perr); err != nil {
			return err
		}
		if s.segments[id], err = open(f); err != nil {
			return err
		}
	}
	return err
}

// Remove removes the store at path, if there is one, whoever made it.
func Remove(path string) error {
	files, err := filepath.Glob(path + segmentSuffix + "*")
	for _, f := range append(files, path, LatePath(path)) {
		if rerr := os.Remove(f); !errors.Is(rerr, fs.ErrNotExist) {
			err = errors.Join(err, rerr)
		}
	}
	return err
}

// Image returns the file that begins with the content of a segment's pages, and which pages these are, in their order there. Pages that hold nothing
// but zeros may be missing. ok is false when nothing came of this segment.
func (s *Store) Image(id uint64) (path string, pages iter.Seq[memory.Run], ok bool) {
	p := s.segments[id]
	if p == nil {
		return "", nil, false
	}
	space := memory.Space{Shared: true, ID: id}
	runs := slices.DeleteFunc(slices.Clone(p.index[space]), func(r run) bool { return r.at == zeros })
	slices.SortFunc(runs, func(a, b run) int { return cmp.Compare(a.at&^changed, b.at&^changed) })
	return p.path, func(yield func(memory.Run) bool) {
		for _, r := range runs {
			if !yield(memory.Run{Space: space, First: r.page, Pages: uint64(r.n)}) {
				return
			}
		}
	}, true
}

// List implements [memory.SegmentLister].
func (s *Store) List(all []memory.Segment) {
	listed := map[uint64]memory.Segment{}
	for _, g := range all[:min(len(all), maxSegments)] {
		listed[g.ID] = g
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listed = listed
}

// Listed returns the source's latest list of segments, by ID. It must not be changed. nil: none has come.
func (s *Store) Listed() map[uint64]memory.Segment {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.listed
}

// SegmentVersion changes whenever pages of a segment come.
func (s *Store) SegmentVersion(id uint64) uint64 {
	p, _ := s.segment(id, false)
	if p == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return 1 + p.puts
}

// SegmentPages are those that have come, zeros included.
func (s *Store) SegmentPages(id uint64) *memory.Pages {
	pages, space := &memory.Pages{}, memory.Space{Shared: true, ID: id}
	p, _ := s.segment(id, false)
	if p == nil {
		return pages
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range append(p.spaces[space].runs(), p.index[space]...) {
		pages.Add(r.page, uint64(r.n))
	}
	return pages
}
