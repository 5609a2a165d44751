package rootfs

import (
	"bytes"
	"io"
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/vzcluster/vzcluster/pkg/node/unpack"
)

func shell(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

// imported unpacks a source as a node does for a container whose root is 1000000.
func imported(t *testing.T, source string) string {
	r := must(Open(t.Context(), source, nil, testLimit))
	defer r.Close()
	dir := t.TempDir()
	check(unpack.File(t.Context(), must(r.Template()), dir, unpack.Options{IDBase: 1000000, IDRange: 1 << 16}))
	return dir
}

func TestACLsAndCapabilitiesAreTheContainers(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	const (
		caps = "0x010000030020000000000000000000000000000040420f00" // cap_net_raw=ep for the root 1000000
		show = `getfacl -cn f | xargs; getfattr -e hex -n security.capability bin/sh | grep =`
	)
	for what, c := range map[string]struct{ script, source, user string }{
		"ACL as text": {`setfacl -m u:4711:rw f; setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 bin/sh
			tar --acls --xattrs --xattrs-include='user.*' --xattrs-include=security.capability --xattrs-exclude='system.*' -cf ../root.tar .`, "root.tar", "1004711"},
		"ACL with a name": {`mkdir etc; echo daemon:x:77:77::: >etc/passwd; setfacl -m u:daemon:rw f
			setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 bin/sh
			tar --acls --xattrs --xattrs-include=security.capability --xattrs-exclude='system.*' -cf ../root.tar .`, "root.tar", "1000077"},
		"ACL with a name of this machine": {`setfacl -m u:daemon:rw f; setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 bin/sh
			tar --acls --xattrs --xattrs-include=security.capability --xattrs-exclude='system.*' -cf ../root.tar .`, "root.tar", "1000001"},
		"shifted": {`chown -R 100000:100000 .; setfacl -m u:101000:rw f
			setfattr -n security.capability -v 0x0100000300200000000000000000000000000000a0860100 bin/sh`, "root", "1001000"},
	} {
		dir := t.TempDir()
		shell(t, dir, "mkdir -p root/bin; cd root; : >bin/sh; : >f; chmod 600 f; "+c.script)
		want := "user::rw- user:" + c.user + ":rw- group::--- mask::rw- other::---\nsecurity.capability=" + caps + "\n"
		if got := shell(t, imported(t, dir+"/"+c.source), show); got != want {
			t.Errorf("%s:\n%swant\n%s", what, got, want)
		}
	}
}

func layered(t *testing.T, layers ...[]string) string {
	img := must(mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: "amd64"}))
	for _, entries := range layers {
		open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive(0, entries...))), nil }
		img = must(mutate.AppendLayers(img, must(tarball.LayerFromOpener(open))))
	}
	dir := t.TempDir()
	check(must(layout.Write(dir, empty.Index)).AppendImage(img))
	return dir
}

func TestLayersAreAppliedInOrder(t *testing.T) {
	lower := []string{"bin/sh=", "a=old", "b=>a", "usr/lib/x=x", "lib->/usr/lib"}
	for upper, want := range map[string]string{
		"a=new":                          "a=new b=old usr/lib/x=x",
		".wh.a=":                         "b=old usr/lib/x=x",
		"c=>a a=new":                     "a=new b=old c=old usr/lib/x=x",
		"lib/y=y":                        "a=old b=old usr/lib/x=x usr/lib/y=y",
		"usr/lib/y=y usr/.wh..wh..opq=":  "a=old b=old usr/lib/y=y",
		"c=>usr/lib/x .wh.usr= usr=file": "a=old b=old c=x usr=file",
	} {
		r := must(Open(t.Context(), layered(t, lower, strings.Fields(upper)), nil, testLimit))
		files := map[string]string{"bin/sh": "", "lib": "->/usr/lib"}
		for _, f := range strings.Fields(want) {
			name, content, _ := strings.Cut(f, "=")
			files[name] = content
		}
		if got := contents(t, must(r.Template())); !maps.Equal(got, files) {
			t.Errorf("%s: %v, want %v", upper, got, files)
		}
		r.Close()
	}
}

func TestDevicesThatAreLeftOutAreNamed(t *testing.T) {
	r := must(Open(t.Context(), file(t, rootAt("top/", "top/dev/mem:device", "top/jail/dev/mem:device")), nil, testLimit))
	defer r.Close()
	if got := strings.Join(r.Warnings(), " "); !strings.Contains(got, `"/jail/dev/mem"`) || len(r.Warnings()) != 1 {
		t.Errorf("left out: %s", got)
	}
}
