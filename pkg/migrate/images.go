package migrate

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/zeebo/blake3"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/internal/consolelog"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/wire"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const (
	chunkSize  = 256 << 10
	maxImages  = 1 << 16 // files in an attempt
	maxConsole = 1 << 20 // bytes of each file of the console's log that travel
	consoleLog = "console.log"
)

var fileName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$`)

// LeftFile is beside the images after a post-copy: which pages come when the container runs. See [memory.DecodeLeft].
const LeftFile = memory.LeftFile

// makeImagesDir makes the directory of one attempt's images, empty. Memory images hold keys and passwords: the parent is closed to
// everybody. The directory itself is open, since CRIU enters it as the container's own user when that one is in a user namespace.
func makeImagesDir(parent, id string) (string, error) {
	dir := filepath.Join(parent, id)
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return "", err
	}
	if err := os.RemoveAll(dir); err != nil {
		return "", err
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", err
	}
	return dir, os.Chmod(dir, 0o755)
}

// frames takes what is sent beside the root's batches, in order.
type frames func(*vzpb.TransferFrame) error

// fileSender sends files beside the root.
type fileSender struct {
	send     frames
	together bool                      // the target takes small ones together
	small    []*vzpb.TransferWholeFile // that wait for flush
	size     int                       // of them
}

// smallFile is up to how many bytes a file goes over with others: each frame costs both ends some time.
const smallFile = 32 << 10

// flush sends the small files that have waited.
func (s *fileSender) flush() error {
	if len(s.small) == 0 {
		return nil
	}
	f := &vzpb.TransferFrame{Part: &vzpb.TransferFrame_Files{Files: &vzpb.TransferFiles{Files: s.small}}}
	s.small, s.size = nil, 0
	return s.send(f)
}

// file sends one whole file, if it is a small one at the latest with flush, and returns its line in the manifest. tail limits it to its last bytes; 0: all of it.
func (s *fileSender) file(ctx context.Context, path, set, name string, tail int64) (File, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0) // else os sets and clears that flag, in four more calls
	if err != nil {
		return File{}, err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return File{}, err
	}
	if !st.Mode().IsRegular() {
		return File{}, fmt.Errorf("send %s: not a regular file", path)
	}
	left := st.Size()
	if tail > 0 && left > tail {
		if _, err := f.Seek(left-tail, io.SeekStart); err != nil {
			return File{}, err
		}
		left = tail
	}
	head := &vzpb.TransferFile{Name: name, Set: set}
	if s.together && left <= smallFile {
		return s.whole(ctx, f, head, left)
	}
	if err := s.send(&vzpb.TransferFrame{Part: &vzpb.TransferFrame_File{File: head}}); err != nil {
		return File{}, err
	}
	h := blake3.New()
	size := uint64(0)
	for {
		if err := ctx.Err(); err != nil {
			return File{}, err
		}
		buf := wire.Buffer(int(min(chunkSize, left))) // gone with the frame
		n, err := io.ReadFull(f, buf)
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return File{}, fmt.Errorf("send %s: %w", path, err)
		}
		left -= int64(n)
		end := left == 0 || err != nil
		_, _ = h.Write(buf[:n]) // a hasher never fails
		if set == SetImages {
			failpoint.Damage(ctx, failpoint.SourceBlock, buf[:n])
		}
		d := &vzpb.TransferData{Offset: size, Data: buf[:n], End: end}
		if err := s.send(&vzpb.TransferFrame{Part: &vzpb.TransferFrame_Data{Data: d}}); err != nil {
			return File{}, err
		}
		size += uint64(n)
		if end {
			return File{Set: set, Name: name, Size: size, Digest: hex.EncodeToString(h.Sum(nil))}, nil
		}
	}
}

// whole has a small file wait for flush, or until there are many.
func (s *fileSender) whole(ctx context.Context, f *os.File, head *vzpb.TransferFile, size int64) (File, error) {
	content := make([]byte, size)
	n, err := io.ReadFull(f, content)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return File{}, fmt.Errorf("send %s: %w", f.Name(), err)
	}
	content = content[:n]
	sum := blake3.Sum256(content)
	if head.Set == SetImages {
		failpoint.Damage(ctx, failpoint.SourceBlock, content)
	}
	s.small = append(s.small, &vzpb.TransferWholeFile{File: head, Content: content})
	if s.size += n; s.size > chunkSize {
		err = s.flush()
	} else {
		err = ctx.Err()
	}
	return File{Set: head.Set, Name: head.Name, Size: uint64(n), Digest: hex.EncodeToString(sum[:])}, err
}

// images sends every file in dir that has not been sent, the largest first: the small ones then hide behind its last frames. It returns all of them.
func (s *fileSender) images(ctx context.Context, dir string, sent []File) ([]File, error) {
	list, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	had := make(map[string]bool, len(sent))
	for _, f := range sent {
		had[f.Name] = true
	}
	list = slices.DeleteFunc(list, func(e os.DirEntry) bool { return had[e.Name()] })
	sizes := make(map[string]int64, len(list))
	for _, e := range list {
		info, err := e.Info()
		if err != nil {
			return nil, err
		}
		sizes[e.Name()] = info.Size()
	}
	slices.SortFunc(list, func(a, b os.DirEntry) int { return int(min(max(sizes[b.Name()]-sizes[a.Name()], -1), 1)) })
	files := append(make([]File, 0, len(sent)+len(list)), sent...)
	for _, e := range list {
		f, err := s.file(ctx, filepath.Join(dir, e.Name()), SetImages, e.Name(), 0)
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return files, nil
}

// fileReceiver writes image files and hashes them as they come in.
type fileReceiver struct {
	dirs  map[string]*os.File // by set
	limit uint64              // bytes
	got   uint64
	files []File
	f     *os.File
	h     *blake3.Hasher
	now   File
}

func newFileReceiver(images, console string, limit uint64) (*fileReceiver, error) {
	return newReceiver(map[string]string{SetImages: images, SetConsole: console}, limit)
}

func newReceiver(dirs map[string]string, limit uint64) (*fileReceiver, error) {
	r := &fileReceiver{dirs: map[string]*os.File{}, limit: limit, h: blake3.New()}
	for set, dir := range dirs {
		f, err := os.Open(dir)
		if err != nil {
			r.close()
			return nil, err
		}
		r.dirs[set] = f
	}
	return r, nil
}

func (r *fileReceiver) close() {
	if r.f != nil {
		r.f.Close()
	}
	for _, d := range r.dirs {
		d.Close()
	}
}

func (r *fileReceiver) open(f *vzpb.TransferFile) error {
	dir := r.dirs[f.Set]
	if r.f != nil || dir == nil || !fileName.MatchString(f.Name) || f.Set == SetConsole && f.Name != consoleLog && f.Name != consoleLog+consolelog.Rotated {
		return fmt.Errorf("unexpected file %q of set %q", f.Name, f.Set)
	}
	if len(r.files) >= maxImages {
		return fmt.Errorf("more than %d files", maxImages)
	}
	// Nothing but a new file in dir has such a name. Not by os.Root, which takes several times as long.
	fd, err := unix.Openat(int(dir.Fd()), f.Name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return &os.PathError{Op: "create", Path: f.Name, Err: err}
	}
	r.f, r.now = os.NewFile(uintptr(fd), f.Name), File{Set: f.Set, Name: f.Name}
	r.h.Reset()
	return nil
}

// whole takes small files.
func (r *fileReceiver) whole(files []*vzpb.TransferWholeFile) error {
	for _, f := range files {
		if f.File == nil {
			return errors.New("a file without a name")
		}
		if err := r.open(f.File); err != nil {
			return err
		}
		if err := r.data(&vzpb.TransferData{Data: f.Content, End: true}); err != nil {
			return err
		}
	}
	return nil
}

// data writes the next piece, which is gone afterwards.
func (r *fileReceiver) data(d *vzpb.TransferData) error {
	if d.Offset != r.now.Size || len(d.Data) > chunkSize {
		return fmt.Errorf("%s: %d bytes at %d, expected at %d", r.now.Name, len(d.Data), d.Offset, r.now.Size)
	}
	if r.got += uint64(len(d.Data)); r.got > r.limit {
		return fmt.Errorf("the images are larger than the %d bytes that the container can have", r.limit)
	}
	if _, err := r.f.Write(d.Data); err != nil {
		return err
	}
	_, _ = r.h.Write(d.Data)
	r.now.Size += uint64(len(d.Data))
	wire.Recycle(d.Data)
	d.Data = nil
	if !d.End {
		return nil
	}
	r.now.Digest = hex.EncodeToString(r.h.Sum(nil))
	r.files = append(r.files, r.now)
	err := r.f.Close()
	r.f = nil
	return err
}

// readFiles hashes images that are already here: for a restarted agent that is to restore them again.
func readFiles(dir string, want []File) ([]File, error) {
	var out []File
	for _, w := range want {
		if w.Set != SetImages || !fileName.MatchString(w.Name) {
			continue
		}
		f, err := os.OpenFile(filepath.Join(dir, w.Name), os.O_RDONLY|unix.O_NOFOLLOW, 0)
		if err != nil {
			return nil, err
		}
		h := blake3.New()
		n, err := io.Copy(h, f)
		f.Close()
		if err != nil {
			return nil, err
		}
		out = append(out, File{Set: w.Set, Name: w.Name, Size: uint64(n), Digest: hex.EncodeToString(h.Sum(nil))})
	}
	return out, nil
}
