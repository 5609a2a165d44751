package rootfs

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// The links in /proc lead into another mount namespace, while their text names our own files.
func TestSourceIsWhatTheKernelFinds(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	dir := t.TempDir()
	const script = `root() { mkdir -p $1/bin $1/etc; touch $1/bin/sh; echo $2 >$1/etc/who; tar cf $1/root.tar -C $1 bin etc; }
		root covered outer; root partly outer; root deep/beside inner; root beside outer; mkdir deep/dir; ln -s deep/dir link
		exec unshare -m --propagation private sh -ec 'mount -t tmpfs x covered; cp -a deep/beside/. covered; cp -a deep/beside covered/only
			mount --bind covered/etc partly/etc; echo ready; exec cat'`
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	in, out := must(cmd.StdinPipe()), must(cmd.StdoutPipe())
	check(cmd.Start())
	defer func() { in.Close(); check(cmd.Wait()) }()
	must(bufio.NewReader(out).ReadString('\n'))
	there := fmt.Sprintf("/proc/%d/root%s/", cmd.Process.Pid, dir)
	check(os.Symlink(there, filepath.Join(dir, "mntns")))
	held := must(os.Open(there + "covered"))
	defer held.Close()
	for _, source := range []string{there + "covered", there + "covered/root.tar", there + "covered/only", there + "partly", dir + "/mntns/covered",
		fmt.Sprint("/dev/fd/", held.Fd()), dir + "/link/../beside"} {
		r, err := Open(t.Context(), source, nil, testLimit)
		if err != nil {
			t.Errorf("%s: %v", source, err)
			continue
		}
		if who := contents(t, must(r.Template()))["etc/who"]; who != "inner\n" {
			t.Errorf("%s has %q", source, who)
		}
		r.Close()
	}
}
