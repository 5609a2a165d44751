package backup

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// repository makes one that all nodes know, and returns its directory.
func (s site) repository(name string) string {
	dir := filepath.Join(s.restic, name)
	s.host("sh", "-ec", "RESTIC_PASSWORD=x restic --no-cache -r $0 init", dir)
	harness.Check(s.t, os.WriteFile(dir+".env", []byte("RESTIC_PASSWORD=x\nRESTIC_REPOSITORY="+dir), 0o600))
	s.await("nodes that know "+name, func() error {
		nodes, err := s.Nodes(s.ctx)
		if slices.ContainsFunc(nodes, func(n harness.Node) bool { return !n.KnowsRepository(name) }) {
			return errors.New("one does not")
		}
		return err
	})
	return dir
}

// damage changes a byte in a repository's largest pack, until mend is called.
func (s site) damage(repository string) (mend func()) {
	packs, _ := filepath.Glob(repository + "/data/*/*")
	var file string
	var data []byte
	for _, p := range packs {
		if raw, _ := os.ReadFile(p); len(raw) > len(data) {
			file, data = p, raw
		}
	}
	flip := func() {
		data[len(data)*3/4] ^= 1
		harness.Check(s.t, os.WriteFile(file, data, 0o600))
	}
	flip()
	return flip
}

func testRepository(s site) {
	dir := s.repository("vault")
	ctid := s.small("web", "--volume", "a,mp=/a,size=16M")
	s.sh("web", "head -c 12000000 /dev/urandom >/big; touch /a/x /a/x.tmp")
	s.run(0, "backup-schedule set web --repository vault --keep-daily 3 --exclude /cache --schedule", "0,30 2 29 2 *")
	s.run(0, "backup web --repository vault --exclude /a/*.tmp")
	s.sh("web", "echo two >/data")
	s.run(0, "backup web --repository vault")
	s.sh("web", "echo three >/data")
	var all []cluster.StoredBackup
	if harness.Check(s.t, s.JSON(s.ctx, &all, "backup", "list", "--repository", "vault")); len(all) != 2 || all[1].Name != "web" || len(all[1].Excluded) != 1 {
		s.t.Fatalf("%+v", all)
	}
	was := s.record("web").Backups

	const restore = "restore-backup --repository vault web"
	mend := s.damage(dir)
	s.refused("restic dump", restore+" --replace")
	s.holds("web", "three", "one")
	mend()
	s.run(0, restore+" --replace --at", all[1].Taken.Format(time.RFC3339Nano))
	s.holds("web", "one", "none")
	s.equal("its volume", s.sh("web", "ls /a"), "x")

	s.run(0, "destroy web --force")
	s.run(0, restore+" --on n2 --start")
	s.holds("web", "two", "none")
	was.LastSuccess = time.Time{}
	if c := s.record("web"); c.CTID != ctid || !reflect.DeepEqual(c.Backups, was) {
		s.t.Errorf("%s has the schedule %+v; %s had %+v", c.CTID, c.Backups, ctid, was)
	}
}

func testRestoreFaults(s site) {
	s.repository("faults")
	s.small("web", "--layout", "image", "--volume", "a,mp=/a,size=16M")
	s.run(0, "backup-schedule set --all --repository faults --exclude /big --schedule", "@every 1s")
	s.awaitRecord("web", "a backup by the policy", func(c cluster.Container) bool { return c.LastBackup.ID != "" })
	s.contains(s.run(0, "backup-schedule list --policies"), "/big")
	s.run(0, "backup-schedule delete --all")
	first := s.awaitRecord("web", "the policy's end", func(c cluster.Container) bool { return !c.Task.Open && c.Backups.Schedule == "" }).LastBackup

	const restore = "restore-backup --repository faults web"
	s.run(3, restore+" --at 2001-01-01")
	s.refused("--replace", restore)
	s.refused("do not fit", restore+" --as copy --layout dir --diskspace 1M")
	s.equal("containers", s.run(0, "list -a -H -o name"), "web")
	s.sh("web", "echo two >/data")
	s.killedAt(failpoint.HostLive.Before(), 0, restore+" --replace")
	s.holds("web", "one", "none")

	// Another container has its name, and lacks its volume.
	s.run(0, "destroy web --force")
	s.small("web", "--protect", "yes")
	s.sh("web", "echo other >/data")
	s.refused("an earlier container", restore+" --replace")
	s.refused("protected", restore+" --replace --id", first.ID)
	s.run(0, "set web --protect no")
	r, err := s.CLI(s.ctx, strings.Fields(restore+" --replace --id "+first.ID)...)
	if err != nil || r.Code != 0 || strings.Count(r.Stderr, "volume a was left out") != 1 {
		s.t.Fatalf("%+v, %v", r, err)
	}
	s.holds("web", "one", "none")
}
