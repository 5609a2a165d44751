package vm

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/envfile"
)

// environmentFiles are some known cases, and then random sequences of all that has a meaning in such a file.
func environmentFiles(n int) []string {
	files := []string{"A=1\n#x\\\nA=2\n", "A=1\r\n#x\\\r\nA=2\r\n", "\ufeffA=1", "export A=1", "A=1\n#\x00", "A=1\nB=\xe9", "#\xe9\nA=1", "A=\uffff", "A=\x01\x7f", "=A=1"}
	parts := []string{"\nA=", "\nA=", "\rA =", "\nB=", "\n#", "\n;", "\n", "\r", "\r\n", " ", " ", "\t", `\`, `\`, "\\\n", `"`, `"`, "'", "'", "#", "=", "$B", "`", "x", "y", "n", "é"}
	random := rand.New(rand.NewPCG(1, 1))
	for len(files) < n {
		text := "A="
		for range 1 + random.IntN(16) {
			text += parts[random.IntN(len(parts))]
		}
		files = append(files, text)
	}
	return files
}

// TestConfiguration compares what 'vznode check' makes of a file with what the systemd of each release does.
func TestConfiguration(t *testing.T) {
	l := newLab(t)
	defer l.finish()
	files := environmentFiles(300)
	for _, release := range []string{debian12, debian13} {
		h := l.addHost(release)
		h.install(binDir+"/vznode", "/usr/sbin/vznode")
		h.put("/etc/systemd/system/words@.service", "[Unit]\nDefaultDependencies=no\n[Service]\nType=oneshot\nEnvironmentFile=/root/env/%i\n"+
			"StandardOutput=file:/root/env/%i.out\nExecStart=printf '%%s\\\\0' ${A} $A\n")
		for i, text := range files {
			h.put(fmt.Sprint("/root/env/", i), text)
		}
		h.powerOn(t, release)
		h.waitSSH(t)
		version, err := strconv.Atoi(strings.Fields(h.sh(t, "systemctl --version"))[1])
		must(t, err)
		check(t, fmt.Sprintf("systemd %d reads %d files as we do", version, len(files)), func(t *testing.T) {
			h.sh(t, fmt.Sprintf("seq -f words@%%g 0 %d | xargs -n 20 systemctl start || true; mkdir /mnt/%s; cp env/*.out /mnt/%[2]s", len(files)-1, release))
			for i, text := range files {
				var want []string // nothing, if the unit does not start
				if f, err := envfile.Parse(text, version); err == nil {
					want = append([]string{f.Vars["A"]}, envfile.Words(f.Vars["A"])...)
				}
				out, _ := os.ReadFile(l.path("shared", release, fmt.Sprint(i, ".out")))
				if got := strings.Split(string(out), "\x00"); !slices.Equal(got[:len(got)-1], want) {
					t.Errorf("%q: systemd gives the value and words %q, we give %q", text, got[:len(got)-1], want)
				}
			}
		})
		check(t, "vznode check follows this systemd where releases differ", func(t *testing.T) {
			out := h.sh(t, `mkdir -p /etc/vzcluster; printf 'VZNODE_OPTS=--bridge old\r#\\\nVZNODE_OPTS=--bridge "new"\r' >/etc/vzcluster/vznode.conf; vznode check | grep '^fail *bridge'`)
			equal(t, "the bridge in "+out, strings.Fields(out)[2], map[string]string{debian12: "old", debian13: "new"}[release])
		})
		h.shutDown(t)
	}
}
