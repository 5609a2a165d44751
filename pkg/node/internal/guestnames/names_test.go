package guestnames

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestUpdateNames(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("the files belong to the container's root")
	}
	before := cluster.Container{CTID: "101", Spec: cluster.Spec{Hostname: "old", Net: cluster.Network{Addresses: []string{"10.0.0.5/24"}}}}
	after := before
	after.Spec.Hostname, after.Spec.Net.Nameserver = "new.example.test", []string{"10.0.0.2", "fd00::2"}
	const servers, own = "nameserver 10.0.0.2\nnameserver fd00::2\n", "10.0.0.5 new.example.test new"
	outside := filepath.Join(t.TempDir(), "outside")
	text := func(s string) func(string) error {
		return func(path string) error { return os.WriteFile(path, []byte(s), 0o644) }
	}
	for _, c := range []struct {
		name, file string
		make       func(path string) error
		want       string
	}{
		{"other lines and aliases stay", "hosts", text("# mine\n10.0.0.5\told www\n10.0.0.9 old"), "# mine\n10.0.0.9 old\n" + own + " www\n"},
		{"CRLF and a byte order mark", "hosts", text("\ufeff10.0.0.5 old\r\n10.0.0.9 db\r\n"), "10.0.0.9 db\r\n" + own + "\n"},
		{"options and search stay", "resolv.conf", text("nameserver 10.0.0.1\nsearch mine\noptions rotate\n"), "search mine\noptions rotate\n" + servers},
		{"a symlink is replaced", "resolv.conf", func(path string) error { return os.Symlink(outside, path) }, servers},
		{"a FIFO is replaced", "hosts", func(path string) error { return unix.Mkfifo(path, 0o644) }, localHosts + own + "\n"},
		{"a damaged record is ignored", "hostname", func(path string) error { return text("{")(filepath.Join(path, "../..", namesFile)) }, "new.example.test\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, root := Writer{}, t.TempDir()
			path := filepath.Join(root, "etc", c.file)
			for _, err := range []error{text("host's")(outside), os.Mkdir(filepath.Dir(path), 0o755), c.make(path), r.Update(root, before, after)} {
				if err != nil {
					t.Fatal(err)
				}
			}
			holds := func(path, want string) {
				t.Helper()
				if got, err := os.ReadFile(path); string(got) != want {
					t.Errorf("%s: %q, %v; want %q", path, got, err, want)
				}
			}
			holds(path, c.want)
			holds(outside, "host's")

			// Without a further change, what the guest writes stays.
			if err := text("edited")(path); err != nil {
				t.Fatal(err)
			}
			if err := r.Update(root, before, after); err != nil {
				t.Fatal(err)
			}
			holds(path, "edited")
		})
	}
}

func TestNetworksLeaveTheGuestsOwnServers(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("the files belong to the container's root")
	}
	c := cluster.Container{CTID: "101", Spec: cluster.Spec{Net: cluster.Network{Name: "back", Addresses: []string{"10.50.0.5/24"}}}}
	back := cluster.NetworkDef{Name: "back", GatewayNode: "n1", DNS: new(true),
		Subnets: []cluster.Subnet{{Prefix: netip.MustParsePrefix("10.50.0.0/24"), Gateway: netip.MustParseAddr("10.50.0.1")}}}
	first, second := Writer{Nameservers: []string{"10.0.0.1"}}, Writer{Nameservers: []string{"10.0.0.2"}}
	serving := second
	serving.Network = func(string) cluster.NetworkDef { return back }
	root := t.TempDir()
	file := filepath.Join(root, "etc/resolv.conf")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	after := func(step string, w Writer, want string) {
		t.Helper()
		must(w.Update(root, c, c))
		if got, err := os.ReadFile(file); string(got) != want {
			t.Errorf("%s: %q, %v; want %q", step, got, err, want)
		}
	}
	const own, joined = "nameserver 10.0.0.1\nnameserver 10.0.0.99\nsearch corp.example\n", "nameserver 10.0.0.99\nnameserver 10.50.0.1\nsearch corp.example back.internal\n"
	must(first.Write(root, c))
	must(os.WriteFile(file, []byte(own), 0o644))
	c.Spec.Hostname = "moved"
	after("on another node", second, own)
	after("in the network", serving, joined)

	var released struct{ Nameserver, Search []string } // it takes those for parameters that were removed
	raw, err := os.ReadFile(filepath.Join(root, namesFile))
	if must(errors.Join(err, json.Unmarshal(raw, &released))); released.Nameserver != nil || released.Search != nil {
		t.Errorf("an older agent reads %v", released)
	}

	must(os.WriteFile(filepath.Join(root, namesFile), []byte(`{"hostname":"moved","addresses":["10.50.0.5"]}`), 0o644)) // as it writes the file
	after("after it", second, "nameserver 10.0.0.99\nnameserver 10.0.0.2\nsearch corp.example\n")
	after("in the network again", serving, joined)
	c.Spec.Net.Nameserver = []string{"10.50.0.1"}
	after("with the gateway as a parameter", serving, "nameserver 10.50.0.1\nsearch corp.example\n")

	c.Spec.Net.Nameserver = nil
	must(errors.Join(second.Update(root, c, c), os.Remove(file), os.Symlink("../run/systemd/resolve/stub-resolv.conf", file), serving.Update(root, c, c)))
	if _, err := os.Readlink(file); err != nil {
		t.Errorf("the guest's link is gone: %v", err)
	}
	must(errors.Join(os.Remove(file), os.WriteFile(file, []byte("nameserver 10.50.0.1\n"), 0o644))) // as for a link that leads nowhere
	after("after the link", second, "nameserver 10.0.0.2\n")
}

// With quadratic work this takes hours.
func TestLongLists(t *testing.T) {
	var recorded, own []string
	for i := range 400_000 {
		recorded, own = append(recorded, fmt.Sprint("a", i)), append(own, fmt.Sprint("b", i))
	}
	old, words := names{Hostname: "old", Addresses: append(recorded, "::1"), ofNetworks: ofNetworks{recorded, recorded}}, strings.Join(own, " ")
	resolver := Writer{}.editResolver("nameserver "+words+"\nsearch "+words, &old, names{})
	hosts := editHosts("::1 old "+words+"\n"+strings.Repeat("::2 old\n", len(own)), old, names{Hostname: "new", Addresses: []string{"::1"}})
	if strings.Count(resolver, " b") != 2*len(own) || !strings.HasSuffix(hosts, "::1 new "+words+"\n") {
		t.Error("the guest's own words are gone")
	}
}

func TestUpdateKeepsOwnersAndIsWhole(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("the files belong to the container's root")
	}
	w, root := Writer{}, t.TempDir()
	one, two := cluster.Container{Spec: cluster.Spec{Hostname: "one"}}, cluster.Container{Spec: cluster.Spec{Hostname: "two"}}
	file, obstacle := root+"/etc/hostname", root+"/"+namesFile+".vzcluster-new"
	if err := errors.Join(w.Write(root, one), os.Chown(file, 7, 8), os.Chmod(file, 0o664), os.MkdirAll(obstacle+"/x", 0o755)); err != nil {
		t.Fatal(err)
	}
	err := w.Update(root, one, two)
	if text, _ := os.ReadFile(file); err == nil || string(text) != "one\n" {
		t.Errorf("without its record the file has %q: %v", text, err)
	}
	var st unix.Stat_t
	if err := errors.Join(os.RemoveAll(obstacle), w.Update(root, one, two), unix.Stat(file, &st)); err != nil || st.Uid != 7 || st.Gid != 8 || st.Mode&0o777 != 0o664 {
		t.Errorf("%d:%d, %o, %v", st.Uid, st.Gid, st.Mode, err)
	}
}

func TestLimits(t *testing.T) {
	limittest.Try(t, "size of `/etc/hosts` or `/etc/resolv.conf` for a change of names", func(t *testing.T, n int64) error {
		dir := t.TempDir()
		if err := os.WriteFile(dir+"/hosts", make([]byte, n), 0o644); err != nil {
			t.Fatal(err)
		}
		root, err := os.OpenRoot(dir)
		if err != nil {
			t.Fatal(err)
		}
		defer root.Close()
		_, err = readRooted(root, "hosts")
		return err
	})
}

func TestUpdateSaysWhenNoLaterOneCatchesUp(t *testing.T) {
	root := t.TempDir()
	if err := os.MkdirAll(root+"/"+namesFile+temporary+"/x", 0o755); err != nil {
		t.Fatal(err)
	}
	err := Writer{}.Update(root, cluster.Container{CTID: "101"}, cluster.Container{CTID: "102"})
	if err == nil || !strings.Contains(err.Error(), "no start will") {
		t.Error(err)
	}
}
