package checkpoint

import (
	"bufio"
	"os"
	"os/exec"
	"syscall"
	"testing"
)

func TestOpenFilesKeepNoTmpfsBusy(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `mount -t tmpfs -o size=1g x "$0"; head -c 1M /dev/zero >"$0/file"; echo; read -r _; umount "$0"`, t.TempDir())
	cmd.SysProcAttr, cmd.Stderr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}, os.Stderr
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	bufio.NewScanner(out).Scan()
	files := ownTmpfs{devices: "/dev/shm"}.large(cmd.Process.Pid)
	if len(files) == 0 {
		t.Error("no file was opened")
	}
	for _, f := range files {
		defer f.Close()
	}
	_, _ = in.Write([]byte("\n"))
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}
