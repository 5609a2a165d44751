package backup

import (
	"archive/tar"
	"io"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/tarfile"
)

// Tree returns what adds the entries of a tree.
func (w *Writer) Tree(name string) *tarfile.Encoder { return tarfile.NewEncoder(w.tar, name) }

// TreeReader reads one tree of an archive, and can pass over holes.
type TreeReader struct {
	Entries int   // read so far
	Err     error // of the archive, if reading it has failed

	r    *Reader
	name string
	more bool
}

// Tree returns what reads the entries of a tree.
func (r *Reader) Tree(name string) *TreeReader { return &TreeReader{r: r, name: name} }

// Part is Tree for an archive that may have volumes: a tree also ends where the next one begins. Read the root and then each of the
// manifest's volumes. Only the end of the last one proves that the archive is intact.
func (r *Reader) Part(name string) *TreeReader { return &TreeReader{r: r, name: name, more: true} }

// Next is [Reader.Next].
func (t *TreeReader) Next() (*tar.Header, error) {
	h, err := t.r.next(t.name, t.more)
	if err == nil {
		t.Entries++
	}
	return h, t.note(err)
}

// Read is [Reader.Read].
func (t *TreeReader) Read(p []byte) (int, error) { return treeData{t, t.r.tar}.Read(p) }

// Sparse returns the extents of the present entry, and their data to be read in the place of its content.
func (t *TreeReader) Sparse() ([]fstree.Extent, io.Reader) {
	extents, data := t.r.tar.Sparse()
	return extents, treeData{t, data}
}

func (t *TreeReader) note(err error) error {
	if err != nil && err != io.EOF {
		t.Err = err
	}
	return err
}

type treeData struct {
	t    *TreeReader
	from io.Reader
}

func (d treeData) Read(p []byte) (int, error) {
	n, err := d.t.r.read(d.from, p)
	return n, d.t.note(err)
}
