package container

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// What is left of a replica is reported until it is gone, also by an agent that finds it at its start.
func TestRemainsOfAReplicaAreReported(t *testing.T) {
	h := newHost(t)
	file := filepath.Join(h.r.copies.PrivateDir(), ".replicas/101/trees/a/file")
	h.must(os.MkdirAll(filepath.Dir(file), 0o700))
	h.must(os.WriteFile(file, nil, 0o600))
	h.must(exec.Command("chattr", "+i", file).Run())
	t.Cleanup(func() { _ = exec.Command("chattr", "-i", file).Run() }) // it is gone unless the test has failed
	h.restart()
	h.must(h.r.standby.Recover(t.Context()))
	for _, deletable := range []bool{false, false, true} {
		held, _ := h.r.Replicas()
		if len(held) != 1 || held[0].CTID != "101" || held[0].Complete {
			t.Fatalf("it reports %+v", held)
		}
		if deletable {
			h.must(exec.Command("chattr", "-i", file).Run())
		}
		if err := h.r.DropReplica(t.Context(), held[0].CopyName); (err == nil) != deletable {
			t.Fatalf("deletable: %v, but %v", deletable, err)
		}
	}
	if held, _ := h.r.Replicas(); len(held) > 0 {
		t.Errorf("it still reports %+v", held)
	}
}
