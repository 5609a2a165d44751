package guestid

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func run(t *testing.T, argv ...string) string {
	t.Helper()
	out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v: %s", argv, err, out)
	}
	return string(out)
}

// The servers' own tools read the new keys, also where an absolute link leads to them.
func TestHostKeysAreRenewed(t *testing.T) {
	root := t.TempDir()
	run(t, "mkdir", "-p", root+"/etc/dropbear", root+"/data/ssh")
	run(t, "ln", "-s", "/data/ssh", root+"/etc/ssh")
	var show [][]string
	for kind := range keyTypes {
		ssh, dropbear := root+"/data/ssh/ssh_host_"+kind+"_key", root+"/etc/dropbear/dropbear_"+kind+"_host_key"
		run(t, "ssh-keygen", "-q", "-t", kind, "-N", "", "-f", ssh)
		run(t, "dropbearkey", "-t", kind, "-f", dropbear)
		show = append(show, []string{"ssh-keygen", "-y", "-f", ssh}, []string{"dropbearkey", "-y", "-f", dropbear})
	}
	var before []string
	for _, argv := range show {
		before = append(before, run(t, argv...))
	}
	if err := Renew(root, "a"); err != nil {
		t.Fatal(err)
	}
	for i, argv := range show {
		if run(t, argv...) == before[i] {
			t.Errorf("%s is the same", argv[3])
		}
		if argv[0] == "dropbearkey" { // OpenSSH checks that the halves belong together
			converted := filepath.Join(t.TempDir(), "key")
			run(t, "dropbearconvert", "dropbear", "openssh", argv[3], converted)
			run(t, "sh", "-ec", `echo x | ssh-keygen -Y sign -n test -f "$0" >"$0.sig"; echo x | ssh-keygen -Y check-novalidate -n test -s "$0.sig"`, converted)
		}
	}
}

func TestMachineID(t *testing.T) {
	for old, stays := range map[string]bool{"": true, "uninitialized\n": true, strings.Repeat("a", 32) + "\n": false} {
		root := t.TempDir()
		run(t, "sh", "-ec", `mkdir "$0/etc"; printf %s "$1" >"$0/etc/machine-id"`, root, old)
		if err := Renew(root, "a"); err != nil {
			t.Fatal(err)
		}
		if now, _ := os.ReadFile(root + "/etc/machine-id"); string(now) == old != stays || len(now) != len(old) {
			t.Errorf("%q became %q", old, now)
		}
	}
}
