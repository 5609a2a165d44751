package fanotify

import (
	"errors"
	"os"
	"os/exec"
	"testing"
)

func TestSentry(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	var s Sentry
	for script, want := range map[string]bool{
		"rm top/tree/d/f": true, "rm -r top/tree/d": true, "rm -r top": true, "mv top/tree/d .": true, "mv top/tree .": true,
		"echo >>top/tree/d/f": true, "chmod 0 top/tree/d": true, "touch top/tree/new": true,
		"cp -a top/tree top/tree2; rm -r top/tree2": false, "touch top": false,
	} {
		cmd, alarm := exec.Command("sh", "-ec", script), make(chan struct{})
		cmd.Dir = t.TempDir()
		tree := cmd.Dir + "/top/tree"
		if err := errors.Join(os.MkdirAll(tree+"/d", 0o700), s.Watch(script, func() { close(alarm) }, tree), os.WriteFile(tree+"/d/f", nil, 0o600), cmd.Run()); err != nil {
			t.Fatal(err)
		}
		if found := s.Release(script); (found != nil) != want {
			t.Errorf("%s: %v", script, found)
		} else if want {
			<-alarm
		}
	}
}
