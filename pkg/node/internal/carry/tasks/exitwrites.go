package tasks

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	criu_core "github.com/checkpoint-restore/go-criu/v7/crit/images/criu-core"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/robust"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// ExitWrites is the unit that refuses threads whose end would write to a file that both copies of the container use. The kernel marks their
// robust mutexes, and clears the word that pthread_join waits on. Package robust and our CRIU prevent the former, unless the list's head
// is in such a file itself.
type ExitWrites struct {
	shared func(path string) bool
	mapped map[int][]proc.Mapping // by id in the container, for each thread of a process that has several
}

// NewExitWrites returns a unit. shared lists the mount points of what another host uses too.
func NewExitWrites(shared func() []string) *ExitWrites {
	return &ExitWrites{shared: func(path string) bool {
		return slices.ContainsFunc(shared(), func(dir string) bool {
			if dir == "/" { // but not what is in memory
				return !slices.ContainsFunc([]string{"/dev/", "/run/", "/SYSV", "/memfd:", "/[aio]"}, func(p string) bool { return strings.HasPrefix(path, p) })
			}
			return path == dir || strings.HasPrefix(path, dir+"/")
		})
	}}
}

// Name implements [carry.Unit].
func (*ExitWrites) Name() string { return "exit-writes" }

func holding(maps []proc.Mapping, address uint64) (path string) {
	if i := slices.IndexFunc(maps, func(m proc.Mapping) bool { return m.Start <= address && address < m.End }); i >= 0 {
		return maps[i].Path
	}
	return ""
}

// Detect implements [carry.Detector].
func (u *ExitWrites) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	spec := g.Container.Spec
	if spec.SharedStorage() == "" && !slices.ContainsFunc(spec.Binds, func(b cluster.Bind) bool { return b.Shared }) {
		return nil, nil
	}
	u.mapped = map[int][]proc.Mapping{}
	all, err := g.Processes()
	for p := range carry.While(g, all) {
		if !p.MayShareFiles() {
			continue
		}
		var shared []proc.Mapping
		maps, _ := proc.Maps(p.Host)
		for m := range maps {
			if m.Shared() && m.Permissions[1] == 'w' && strings.HasPrefix(m.Path, "/") && u.shared(m.Path) {
				shared = append(shared, m)
			}
		}
		if len(shared) == 0 {
			continue
		}
		threads := g.Threads(p)
		for _, tid := range threads {
			if len(threads) > 1 { // the last thread clears nothing
				u.mapped[idOf(p, tid)] = shared
			}
			head := robust.Head(tid)
			if path := holding(shared, head); path != "" {
				found = append(found, p.Blocker("shared-storage", fmt.Sprintf("has the stack of a thread in %q", path), endIt))
			} else if !g.CRIUHas("robust-lists") {
				for _, mutex := range robust.Mutexes(tid, head) {
					if path := holding(shared, mutex); path != "" {
						reason := fmt.Sprintf("holds a robust mutex in %q, which an aborted restore by a stock CRIU would release", path)
						found = append(found, passing(p.Blocker("shared-storage", reason, carry.NeedsCRIU)))
					}
				}
			}
		}
	}
	return found, err
}

// Save implements [carry.Saver].
func (u *ExitWrites) Save(g *carry.Guest) error { return carry.Refuse(u.Detect(g)) }

// Dumped implements [carry.Editor]: only a thread itself can tell which word it clears. A C library keeps it beside the list's head.
func (u *ExitWrites) Dumped(g *carry.Guest, images string) error {
	for id, shared := range u.mapped {
		name := fmt.Sprintf("core-%d.img", id)
		img, err := criuimg.Open(filepath.Join(images, name), &criu_core.CoreEntry{})
		if carry.Gone(err) && g.SleepersImages != "" {
			img, err = criuimg.Open(filepath.Join(g.SleepersImages, name), &criu_core.CoreEntry{})
		}
		if carry.Gone(err) { // it was killed
			continue
		}
		if err != nil {
			return err
		}
		for _, core := range img.Entries {
			if path := holding(shared, core.GetThreadInfo().GetClearTidAddr()|core.GetTiAarch64().GetClearTidAddr()); path != "" {
				return cluster.Blockers{{Code: "shared-storage", Reason: fmt.Sprintf("the end of thread %d would write to %q", id, path), Remedy: endIt}}
			}
		}
	}
	return nil
}
