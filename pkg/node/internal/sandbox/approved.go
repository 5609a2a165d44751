package sandbox

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/hostpath"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// A guest can rename what lies in a writable bind mount, also directories that it cannot read and the host's mount points. So the host
// remembers which paths guests have had, and which directory was at each path. That outlasts the containers: a clone or a restored one
// gets a path without anybody looking at it again.

// approved is what the path of a bind mount led to.
type approved struct {
	Path      string `json:"path"`
	Directory string `json:"directory"`
}

var approvedFiles sync.Mutex

// admitSource refuses a directory below one that a guest could write, if it is not the one that containers had at its path before.
func (b *Box) admitSource(bind cluster.Bind, source hostpath.Dir) error {
	path, err := os.Readlink(filepath.Clean(source.Path()))
	if err != nil {
		return err
	}
	id, _, _ := strings.Cut(hostpath.Identify(int(source.Fd()), path).ID, "+") // a guest can write the mark
	dir := filepath.Join(b.host.cfg.DataDir, "lib", "binds")
	writableFile, ownFile := filepath.Join(dir, "writable.json"), filepath.Join(dir, fmt.Sprintf("%.16x.json", sha256.Sum256([]byte(path))))

	approvedFiles.Lock()
	defer approvedFiles.Unlock()
	var writable []string
	var own approved
	for file, into := range map[string]any{writableFile: &writable, ownFile: &own} {
		if err := sys.ReadJSON(file, into); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%w; remove %s on the node", err, file)
		}
	}
	was := cluster.HostPath{Path: path, ID: own.Directory}
	above := slices.IndexFunc(writable, func(w string) bool { return path != w && strings.HasPrefix(path, strings.TrimSuffix(w, "/")+"/") })
	if above >= 0 && was.UnmetBy(cluster.HostPath{Path: path, ID: id}) != "" {
		return fmt.Errorf("it is another directory than before, and a container that had %s may have moved it there; put the former one back, "+
			"or if this one is right, remove %s on the node", writable[above], ownFile)
	}
	if b.Mode == Trial {
		return nil
	}
	err = os.MkdirAll(dir, 0o700)
	if !bind.ReadOnly && !slices.Contains(writable, path) {
		err = errors.Join(err, sys.WriteJSON(writableFile, append(writable, path)))
	}
	if was.ID != id {
		err = errors.Join(err, sys.WriteJSON(ownFile, approved{path, id}))
	}
	return err
}
