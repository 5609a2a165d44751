package sys

import (
	"os/exec"
	"testing"
)

// A process takes a while to die. An init that was adopted meanwhile would count as one that has ended by itself, and stay stopped.
func TestKilledProcessIsNotAlive(t *testing.T) {
	for range 20 {
		cmd := exec.CommandContext(t.Context(), "sleep", "60")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		before := Living(cmd.Process.Pid)
		if err := cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		after := Living(cmd.Process.Pid)
		_ = cmd.Wait() // says that it was killed
		if !before || after {
			t.Fatalf("alive before it was killed: %v, and after: %v", before, after)
		}
	}
}
