package standby

import (
	"cmp"
	"path/filepath"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Records describes the complete replicas that want asks for, and all kept copies.
func (s *Store) Records(want func(ctid string) bool) (all []cluster.CopyRecord) {
	held, kept := s.List()
	for _, h := range held {
		if !h.Complete || !want(h.CTID) {
			continue
		}
		s.mu.Lock()
		if r := s.replicas[h.CTID]; r != nil && r.state != nil {
			all = append(all, cluster.CopyRecord{CopyName: h.CopyName, Role: cluster.HeldAsReplica, Container: new(r.state.Container)})
		}
		s.mu.Unlock()
	}
	for _, k := range kept {
		all = append(all, s.describeKept(k.CopyName))
	}
	return all
}

func (s *Store) describeKept(name cluster.CopyName) cluster.CopyRecord {
	dir, _ := s.keptDirs(name)
	rec, _ := copies.ReadRecord(copies.StageRecord(dir)) // the files count without it
	out := rec.Describe(cluster.HeldAsKept)
	var err error
	out.CopyName = name
	switch out.Volumes, err = names(filepath.Join(dir, "volumes")); {
	case err != nil:
		out.Damage = err.Error()
	case sys.Exists(filepath.Join(dir, droppedFile)):
		out.Damage = "its removal has begun"
	case !s.copies.Storage.Present(copies.StageRoot(dir)):
		out.Damage = "it has no root"
	}
	for _, name := range out.Volumes {
		if path := filepath.Join(dir, "volumes", name); !s.copies.Storage.Present(path) {
			out.Damage = cmp.Or(out.Damage, "the image of its volume "+name+" is gone; remove "+path+" to do without")
		}
	}
	return out
}
