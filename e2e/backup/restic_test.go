package backup

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func testRestic(s site) {
	ctid := s.small("web")
	s.sh("web", "head -c 40000000 /dev/urandom >/big")
	repo := filepath.Join(s.restic, "repo")
	s.refused("does not know the repository", "backup web --repository offsite")
	harness.Check(s.t, os.WriteFile(filepath.Join(s.restic, "offsite.env"), []byte("RESTIC_REPOSITORY="+repo+"\nRESTIC_PASSWORD='a $ecret'\n"), 0o600))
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
	s.awaitPrune("offsite")
	var kept []struct{ ID string }
	harness.Check(s.t, json.Unmarshal([]byte(restic("snapshots --json")), &kept))
	if len(kept) != 1 {
		s.t.Fatalf("--keep-last 1 has kept %v", kept)
	}

	file := s.file("web.tar")
	restic("dump --host ct" + ctid + " latest ct" + ctid + ".tar >" + file)
	in, err := os.Open(file)
	harness.Check(s.t, err)
	defer in.Close()
	if r, err := s.CLIInput(s.ctx, in, "restore-backup", "-", "--as", "copy", "--start"); err != nil || r.Code != 0 {
		s.t.Fatalf("restore-backup -: %+v %v", r, err)
	}
	s.holds("copy", "two", "none")
}

// trixieRestic is the directory in which scripts/restic.sh has put Debian 13's restic.
func trixieRestic() string {
	return harness.Cache("restic", "trixie")
}

// awaitOutput repeats a command until its output has want in it.
func (s site) awaitOutput(want, line string) {
	s.t.Helper()
	s.await(want+" from "+line, func() error {
		r, err := s.CLI(s.ctx, strings.Fields(line)...)
		if err == nil && !strings.Contains(r.Stdout, want) {
			err = errors.New(r.Stdout + r.Stderr)
		}
		return err
	})
}

func (s site) awaitPrune(repository string) { s.awaitOutput("): done", "job show prune/"+repository) }

// The lock of a node that has lost its power holds up the prune, and nothing else. The nodes have Debian 13's restic.
func testResticLocks(s site) {
	s.small("w1")
	s.small("w2")
	s.run(0, "migrate w2 --to n2")
	repo := filepath.Join(s.restic, "locks")
	s.host("sh", "-ec", "RESTIC_PASSWORD=x restic --no-cache -r $0 init", repo)
	count := func(kind string) int {
		files, _ := os.ReadDir(filepath.Join(repo, kind))
		return len(files)
	}
	s.run(0, "backup-schedule set w1 --repository locks --schedule @yearly")
	s.awaitOutput("repository-unknown", "verify -j")
	harness.Check(s.t, os.WriteFile(filepath.Join(s.restic, "locks.env"), []byte("RESTIC_PASSWORD=x\nRESTIC_REPOSITORY="+repo), 0o600))
	s.run(0, "backup w1 --repository locks")
	s.contains(s.host("sh", "-ec", "RESTIC_PASSWORD=x $0/restic --no-cache -r $1 snapshots --json", trixieRestic(), repo), "restic 0.18")

	// n2 runs a backup that does not end.
	stalled := make(chan struct{})
	go func() {
		defer close(stalled)
		_, _ = s.Lab.Exec(s.ctx, "n2", "sh", "-c", "sleep 600 | RESTIC_PASSWORD=x restic --no-cache -r $0 backup --stdin", repo) // ends with its host
	}()
	s.await("a lock", func() error {
		if count("locks") == 0 {
			return errors.New("there is none")
		}
		return nil
	})
	s.run(0, "backup w2 --repository locks")
	harness.Check(s.t, s.Lab.Poweroff("n2"))
	<-stalled

	s.run(0, "backup w1 --repository locks --keep-last 1")
	s.awaitOutput("on n2; if that process is gone", "job list")
	s.run(0, "restart w1")
	s.run(0, "backup w1 --repository locks --keep-last 1")
	s.revive("n2")
	s.awaitPrune("locks")
	if count("snapshots") != 2 || count("locks") != 0 {
		s.t.Errorf("%d snapshots and %d locks are left", count("snapshots"), count("locks"))
	}
}
