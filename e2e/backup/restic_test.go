package backup

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func testRestic(s site) {
	ctid := s.small("web")
	s.sh("web", "head -c 40000000 /dev/urandom >/big")
	repo := filepath.Join(s.restic, "repo")
	s.refused("does not know the repository", "backup web --repository offsite")
	check(s.t, os.WriteFile(filepath.Join(s.restic, "offsite.env"), []byte("RESTIC_REPOSITORY="+repo+"\nRESTIC_PASSWORD='a $ecret'\n"), 0o600))
	s.refused("repository", "backup web --repository offsite")
	restic := func(script string) string {
		return s.host("sh", "-ec", "export RESTIC_REPOSITORY=$0 RESTIC_PASSWORD='a $ecret'; restic --no-cache "+script, repo)
	}
	restic("init")
	s.run(0, "backup web --repository offsite")
	first := s.record("web").Task

	// The schedule follows the container.
	s.sh("web", "echo two >/data")
	s.run(0, "migrate web --to n2")
	s.contains(s.run(2, "backup-schedule set web --repository offsite --schedule", "61 * * * *"), "schedule")
	s.run(0, "backup-schedule set web --repository offsite --keep-last 1 --schedule", "@every 1s")
	s.awaitRecord("web", "a scheduled backup", func(c cluster.Container) bool { return c.Task.ID > first.ID })
	s.contains(s.run(0, "backup-schedule list"), "last=1")
	s.run(0, "backup-schedule set web --repository offsite --schedule @yearly")
	c := s.awaitRecord("web", "its end", func(c cluster.Container) bool { return !c.Task.Open })
	if t := c.Task; t.Error+t.Warning != "" || first.Bytes < 40e6 || t.Bytes > first.Bytes/2 || !c.Backups.LastSuccess.Equal(t.Began) {
		s.t.Errorf("the first backup added %d bytes; the second: %+v; %+v", first.Bytes, t, c.Backups)
	}
	s.run(0, "backup-schedule delete web")
	var kept []struct{ ID string }
	check(s.t, json.Unmarshal([]byte(restic("snapshots --json")), &kept))
	if len(kept) != 1 {
		s.t.Fatalf("--keep-last 1 has kept %v", kept)
	}

	file := s.file("web.tar")
	restic("dump --host ct" + ctid + " latest ct" + ctid + ".tar >" + file)
	in, err := os.Open(file)
	check(s.t, err)
	defer in.Close()
	if r, err := s.CLIInput(s.ctx, in, "restore-backup", "-", "--as", "copy", "--start"); err != nil || r.Code != 0 {
		s.t.Fatalf("restore-backup -: %+v %v", r, err)
	}
	s.holds("copy", "two", "none")
}
