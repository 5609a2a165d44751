package guestnet

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

var fixedPlan = Plan{
	Links: []Link{{Name: "eth0", Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.5/24")},
		Routes: []Route{{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParseAddr("192.0.2.1")}}}},
	Servers: []string{"192.0.2.53"},
}

// root is a guest's root directory.
type root string

var me = uint32(os.Getuid())

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newRoot(t *testing.T, files map[string]string) root {
	r := root(t.TempDir())
	for name, text := range files {
		check(t, os.MkdirAll(filepath.Dir(string(r)+name), 0o755))
		check(t, os.WriteFile(string(r)+name, []byte(text), 0o644))
	}
	return r
}

func (r root) read(name string) string {
	text, _ := os.ReadFile(string(r) + name)
	return string(text)
}

func (r root) configure(t *testing.T, p Plan) {
	t.Helper()
	_, err := Configure(string(r), me, p)
	check(t, err)
}

// Each of the guest's own files is edited once, however often it boots, and is as it was after the guest has opted out.
func TestEditsAreUndone(t *testing.T) {
	own := map[string]string{
		interfacesFile:                       "source interfaces.d/*\nauto eth0\niface eth0 inet dhcp\n",
		"/etc/network/interfaces.d/eth0":     "iface eth0 inet6 static\r\n\taddress 2001:db8::7/64\r\n\tup true\r\n",
		"/etc/dhcpcd.conf":                   "hostname\ninterface eth1\n",
		"/etc/udhcpc/default.script":         "#!/bin/sh\nip addr flush dev $interface\n",
		"/etc/resolvconf.conf":               "resolv_conf=/etc/resolv.conf\n",
		"/etc/resolvconf/resolv.conf.d/head": "# generated\n",
	}
	r := newRoot(t, own)
	r.configure(t, fixedPlan)
	first := map[string]string{}
	for name, text := range own {
		if first[name] = r.read(name); first[name] == text {
			t.Errorf("%s was not edited", name)
		}
	}
	r.configure(t, fixedPlan)
	for name, text := range first {
		if got := r.read(name); got != text {
			t.Errorf("a second boot made %s:\n%s", name, got)
		}
	}
	check(t, os.WriteFile(string(r)+optOut, nil, 0o644))
	r.configure(t, fixedPlan)
	for name, text := range own {
		if got := r.read(name); got != text {
			t.Errorf("after the opt-out %s is:\n%s", name, got)
		}
	}
}

func TestLinksStayInTheRoot(t *testing.T) {
	const text = "iface eth0 inet dhcp\n"
	host := newRoot(t, map[string]string{"/interfaces": text})
	for _, target := range []string{string(host), "../../../../../../../.." + string(host)} {
		r := newRoot(t, map[string]string{"/etc/hostname": ""})
		check(t, os.Symlink(target, string(r)+"/etc/network"))
		check(t, os.Symlink(target+"/interfaces", string(r)+"/etc/dhcpcd.conf"))
		r.configure(t, fixedPlan)
		if got := host.read("/interfaces"); got != text {
			t.Errorf("through %s the host's file became:\n%s", target, got)
		}
	}
}

func TestMissingNames(t *testing.T) {
	for _, tc := range []struct {
		name, conf, resolved string
		want                 []string
	}{
		{"other spellings", "nameserver 2001:DB8:0::53\nsearch Example.org.\n", "", nil},
		{"behind resolved", "nameserver 127.0.0.53\nsearch example.org\n", "nameserver 2001:db8::53\n", nil},
		{"resolved is not asked", "search example.org\n", "nameserver 2001:db8::53\n", []string{"name server 2001:db8::53"}},
		{"the last search line counts", "nameserver 2001:db8::53\nsearch example.org\ndomain example.net\n", "", []string{"search domain example.org"}},
	} {
		r := newRoot(t, map[string]string{resolverConf: tc.conf, resolvedConf: tc.resolved})
		got, err := MissingNames(string(r), me, []string{"2001:db8::53"}, []string{"example.org"}, false)
		if err != nil || !slices.Equal(got, tc.want) {
			t.Errorf("%s: %q, %v; want %q", tc.name, got, err, tc.want)
		}
	}
}

// cloud-init repeats its work for a new instance ID, so only other user data may give one.
func TestSeedInstance(t *testing.T) {
	r := newRoot(t, nil)
	seed := func(hostname, data string) string {
		check(t, Seed(string(r), me, hostname, data))
		id, _, _ := strings.Cut(r.read(seedDir+"/meta-data"), "\n")
		return id
	}
	first := seed("a", "#!/bin/true\n")
	if renamed, changed, none := seed("b", "#!/bin/true\n"), seed("b", "#!/bin/false\n"), seed("b", ""); renamed != first || changed == first || none != "" {
		t.Errorf("IDs: first %q, renamed %q, with other data %q, without data %q", first, renamed, changed, none)
	}
}

// Whatever /etc/network/interfaces holds, undoing the edit gives it back.
func FuzzInterfaces(f *testing.F) {
	f.Add("auto eth0\niface eth0 inet dhcp")
	f.Add("iface eth0 inet static\n\taddress \\\n 10.0.0.1\n# --- BEGIN PVE ---\n\tpost-up ip route add default dev eth0\n# --- END PVE ---\n")
	f.Add("\ufeffiface eth0\r\n\tuse dhcp\r\niface\n")
	f.Fuzz(func(t *testing.T, text string) {
		if undone := original(text); undone != text {
			return // it has marks already
		}
		for _, links := range [][]Link{fixedPlan.Links, {{Name: "eth0", DHCP: true, client: true}}} {
			if got := original(editStanzas(text, links)); got != text {
				t.Errorf("%q became %q", text, got)
			}
		}
	})
}

// The readers of resolv.conf and of unit files return only words of their input.
func FuzzSettings(f *testing.F) {
	f.Add("nameserver 192.0.2.53\nsearch a b\n[Match]\nName = \"eth0 eth1\"\n")
	f.Fuzz(func(t *testing.T, text string) {
		servers, search := resolverOf(text)
		for _, word := range slices.Concat(servers, search, setting(text, "Match", "Name")) {
			if len(strings.Fields(word)) != 1 || !strings.Contains(text, word) {
				t.Errorf("%q from %q", word, text)
			}
		}
	})
}

func TestEveryWordOfASourceIsFollowed(t *testing.T) {
	const stanza = "iface eth0 inet dhcp\n"
	r := newRoot(t, map[string]string{interfacesFile: "source a \"b\" # c\n", "/etc/network/a": stanza, "/etc/network/b": stanza, "/etc/network/c": stanza})
	r.configure(t, fixedPlan)
	for name, want := range map[string]bool{"a": true, "b": true, "c": false} {
		if edited := r.read("/etc/network/"+name) != stanza; edited != want {
			t.Errorf("%s is edited: %v", name, edited)
		}
	}
}

func TestLargeFileIsNotTakenForAMissingOne(t *testing.T) {
	large := strings.Repeat("#\n", 1<<20)
	r := newRoot(t, map[string]string{resolverConf: large})
	if _, err := Configure(string(r), me, fixedPlan); err == nil || r.read(resolverConf) != large {
		t.Errorf("%v, and %d bytes are left", err, len(r.read(resolverConf)))
	}
	newRoot(t, map[string]string{"/etc/init.d/program": large, "/etc/udhcpc.script": large}).configure(t, fixedPlan)
}

func TestEditKeepsOwnerAndAttributes(t *testing.T) {
	if me != 0 {
		t.Skip("it needs root")
	}
	const owner = 100000
	own := map[string]string{"/etc/dhcpcd.conf": "hostname\n", resolverConf: "options rotate\n"}
	r := newRoot(t, own)
	check(t, errors.Join(os.Chown(string(r), owner, owner), os.Chown(string(r)+"/etc", owner, owner)))
	for name := range own {
		name = string(r) + name
		check(t, errors.Join(os.Chown(name, owner+7, owner+108), os.Chmod(name, 0o660), unix.Setxattr(name, "user.a", []byte("b"), 0)))
	}
	_, err := Configure(string(r), owner, fixedPlan)
	check(t, err)
	for name, text := range own {
		var st unix.Stat_t
		_, err := unix.Getxattr(string(r)+name, "user.a", nil)
		err = errors.Join(err, unix.Stat(string(r)+name, &st))
		if got := r.read(name); err != nil || got == text || !strings.HasSuffix(got, text) || st.Uid != owner+7 || st.Gid != owner+108 || st.Mode&0o777 != 0o660 {
			t.Errorf("%s has %d:%d, %o, %v: %q", name, st.Uid, st.Gid, st.Mode, err, got)
		}
	}
}
