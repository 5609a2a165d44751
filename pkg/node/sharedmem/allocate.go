package sharedmem

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
)

// Part is pages of a file in memory.
type Part struct {
	File  *os.File
	Pages iter.Seq2[uint64, uint64] // first and how many
}

// firstFD is the first file in the process that runs [Allocate].
const firstFD = 3

// chargeLimit is for allocating all that a container may have. 1 GiB takes a second where page faults are slow.
const chargeLimit = 2 * time.Minute

// Charge has pages charged to a memory cgroup, whoever writes to them later. Files may grow to the end of their last page. The kernel charges whoever touches
// a page first, so a process that belongs there does: command runs [Allocate]. It is killed when ctx ends, or if it takes too long.
func Charge(ctx context.Context, parts []Part, cgroup string, command []string) error {
	var o order
	for _, p := range parts {
		for first, n := range p.Pages {
			o.add(Extent{To: p.File, First: first, Pages: n})
		}
	}
	return o.run(ctx, cgroup, command)
}

// order is what that process is to do.
type order struct {
	files []*os.File
	fds   map[*os.File]int64 // in that process
	steps []step
}

// step is a part of an [Extent], with that process's descriptors.
type step struct {
	To, From, At int64
	First, Pages uint64
}

const (
	noFile      = -1
	stepPages   = 1024
	mostThreads = 4 // they count as processes of the container
)

func (o *order) add(e Extent) {
	for done := uint64(0); done < e.Pages; done += stepPages {
		o.steps = append(o.steps, step{o.fd(e.To), o.fd(e.From), e.At + int64(done*memory.PageSize), e.First + done, min(stepPages, e.Pages-done)})
	}
}

func (o *order) fd(f *os.File) int64 {
	if o.fds == nil {
		o.fds = map[*os.File]int64{nil: noFile}
	}
	if _, ok := o.fds[f]; !ok {
		o.fds[f], o.files = int64(firstFD+len(o.files)), append(o.files, f)
	}
	return o.fds[f]
}

func (o *order) run(ctx context.Context, cgroup string, command []string) error {
	b, err := binary.Append(nil, binary.NativeEndian, o.steps)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, chargeLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.ExtraFiles = o.files
	said := &strings.Builder{}
	cmd.Stderr = said
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	err = os.WriteFile(filepath.Join(cgroup, "cgroup.procs"), []byte(strconv.Itoa(cmd.Process.Pid)), 0)
	if err == nil {
		_, err = in.Write(b)
	}
	err = errors.Join(err, in.Close())
	if werr := cmd.Wait(); werr != nil {
		err = errors.Join(err, fmt.Errorf("allocate: %w: %s", werr, strings.TrimSpace(said.String())))
	}
	return err
}

// Allocate is that process.
func Allocate() error {
	b, err := io.ReadAll(os.Stdin)
	steps := make([]step, len(b)/binary.Size(step{}))
	if err == nil {
		_, err = binary.Decode(b, binary.NativeEndian, steps)
	}
	if err != nil {
		return fmt.Errorf("allocate memory: %w", err)
	}
	fd, _ := uffd.Open() // without one, the content is written
	var g errgroup.Group
	var taken atomic.Int64
	for range min(runtime.NumCPU(), mostThreads) {
		g.Go(func() (err error) {
			for i := taken.Add(1); i <= int64(len(steps)) && err == nil; i = taken.Add(1) {
				err = steps[i-1].do(fd)
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return fmt.Errorf("allocate memory: %w", err)
	}
	return nil
}
