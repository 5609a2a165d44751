package memcopy

import (
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"
)

// CRIU thaws the tasks to seize them. A process that is read just then must not have all of its memory dumped.
func TestNeededOfAThreadThatIsAboutToStop(t *testing.T) {
	busy := exec.Command("sh", "-c", "while :; do :; done")
	if err := busy.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = busy.Process.Kill(); _ = busy.Wait() }()
	for range 200 {
		for _, signal := range []unix.Signal{unix.SIGCONT, unix.SIGSTOP} {
			if err := busy.Process.Signal(signal); err != nil {
				t.Fatal(err)
			}
		}
		if pages, err := needed(busy.Process.Pid); err != nil || len(pages) != 1 {
			t.Fatal(pages, err)
		}
	}
}
