package census

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// isolated runs a command as the root of new namespaces, who is nobody outside.
func isolated(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	uid, gid := os.Getuid(), os.Getgid()
	if uid == 0 {
		uid, gid = 65534, 65534
	}
	cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET | syscall.CLONE_NEWIPC | syscall.CLONE_NEWUTS | syscall.CLONE_NEWPID,
		UidMappings: []syscall.SysProcIDMap{{HostID: uid, Size: 1}}, GidMappings: []syscall.SysProcIDMap{{HostID: gid, Size: 1}},
		Credential: &syscall.Credential{NoSetGroups: true},
	}
	out, err := cmd.Output()
	if _, started := err.(*exec.ExitError); err != nil && !started && os.Getuid() != 0 {
		t.Skipf("no user namespace: %v", err)
	} else if err != nil {
		t.Fatalf("%v: %v: %s", cmd, err, out)
	}
	return string(out)
}

func TestRunningKernelHasNoOtherSysctlsOrExtensions(t *testing.T) {
	listed, asked := entries(t), isolated(t, exec.Command("sh", "-c", read(t, "ask.sh")))
	if !strings.Contains(asked, "sysctl net/ipv4/ip_forward\n") {
		t.Fatalf("the kernel told only %q", asked)
	}
	files, _ := filepath.Glob("/proc/net/*_tables_[mt]*")
	for _, file := range files {
		names, _ := os.ReadFile(file) // only root may
		for name := range strings.Lines(string(names)) {
			asked += "firewall xtables/" + name
		}
	}
	for line := range strings.Lines(asked) {
		area, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		if !slices.ContainsFunc(listed[area], func(e Entry) bool { return e.Name == name }) {
			t.Errorf("the census lacks the %s %s: add this kernel to scripts/census.sh", area, name)
		}
	}
}

// Only numbers that the census lacks are called, with arguments that are no address, descriptor or flag.
func TestRunningKernelHasNoOtherSystemCalls(t *testing.T) {
	const variable, limit = "CENSUS_CALLS", 1024
	if listed := strings.Fields(os.Getenv(variable)); len(listed) > 0 {
		for n := range uintptr(limit) {
			if bad := ^uintptr(0); !slices.Contains(listed, fmt.Sprint(n)) {
				if _, _, err := syscall.Syscall6(n, bad, bad, bad, bad, bad, bad); err != syscall.ENOSYS {
					t.Errorf("the census lacks system call %d (%v): add this kernel to scripts/census.sh", n, err)
				}
			}
		}
		return
	}
	var listed []string
	for _, e := range entries(t)["syscall"] {
		listed = append(listed, e.Number)
	}
	cmd := exec.Command("/proc/self/exe", "-test.v", "-test.run", "^"+t.Name()+"$")
	cmd.Env = []string{variable + "=" + strings.Join(listed, " ")}
	if out := isolated(t, cmd); !strings.Contains(out, "--- PASS") {
		t.Error(out)
	}
}
