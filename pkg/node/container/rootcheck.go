package container

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"

	"github.com/moby/sys/mountinfo"
)

// rootCheckTime bounds each look at a root's files. A migration's first round sees all of them, before any freeze.
const rootCheckTime = 2 * time.Second

// rootBlockers names a file, or an amount of data, that no other node would take.
func (r *Runtime) rootBlockers(ctx context.Context, c cluster.Container) (cluster.Blockers, error) {
	if c.Spec.Storage != "" {
		return nil, nil // its files stay where they are
	}
	root, err := r.realRoot(ctx, c.CTID)
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, rootCheckTime)
	defer cancel()
	err = fstree.Check(limited, root, rootOptions(c).IDs())
	if found := new(fstree.Error); errors.As(err, &found) {
		return cluster.Blockers{{Code: cluster.BlockerFiles, Reason: found.Error(), Remedy: "no kind of migration works until then"}}, nil
	}
	if limited.Err() != nil {
		err = ctx.Err()
	}
	if err != nil {
		return nil, err
	}
	last, _ := r.Usage(ctx, c.CTID) // zero if it has just stopped
	return outgrown(ctx, c, root, last.DiskBytes, rootCheckTime)
}

// outgrown measures a root anew, because the last figure can be minutes old. That figure still counts if the walk is cut short.
func outgrown(ctx context.Context, c cluster.Container, root string, last uint64, limit time.Duration) (cluster.Blockers, error) {
	if c.Spec.Layout == cluster.LayoutImage {
		return nil, nil
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	used, err := fstree.MeasureDir(limited, root)
	if limited.Err() != nil {
		used.Bytes, err = max(used.Bytes, last), ctx.Err()
	}
	return c.Outgrown(used.Bytes), err
}

// checkUnmounted keeps a root whole while the host has something mounted in it, which its removal would stop at.
func (r *Runtime) checkUnmounted(ctid string) error {
	root := r.rootDir(ctid)
	if to, err := os.Readlink(root); err == nil {
		if r.roots.LayoutOf(root) != cluster.LayoutImage {
			return nil // only the link to shared storage goes
		}
		root = to
	}
	mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(root))
	for _, m := range mounts {
		if path, below := strings.CutPrefix(m.Mountpoint, root+"/"); below {
			return fmt.Errorf("%s: %w", fstree.Quote("/"+path), fstree.ErrMount)
		}
	}
	return err
}

// checkPaths finds a process that uses a file whose path CRIU cannot read or open.
func checkPaths(p *carry.Process) []cluster.Blocker {
	tooLong := p.LongPaths
	for _, link := range []string{"cwd", "root", "exe"} {
		text, err := os.Readlink(p.Proc(link))
		tooLong = tooLong || len(text) > carry.MaxPath || errors.Is(err, unix.ENAMETOOLONG)
	}
	if !tooLong {
		return nil
	}
	return []cluster.Blocker{p.Blocker("path", "uses a file or directory whose path has more than 4000 bytes", "end it, or "+carry.RestartRemedy)}
}
