package origin

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestParseAddress(t *testing.T) {
	for text, want := range map[string]Address{
		"ssh://pve1/101":                    {Host: "pve1", Name: "101"},
		"ssh://root@[2001:db8::1]:22/web1/": {"root", "2001:db8::1", "22", "web1"},
		"pve1:101":                          {},
		"ssh://pve1":                        {},
		"ssh://-V/101":                      {},
		"ssh://pve1/-a":                     {},
		"ssh://pve1/a/../b":                 {},
		"ssh://root:secret@pve1/101":        {},
	} {
		if got, err := ParseAddress(text); got != want || (err == nil) == (want == Address{}) {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
}

func TestWordsStayText(t *testing.T) {
	const text = "it's $(echo no) `echo no` \\ \"\n*"
	out, err := exec.Command("bash", "-c", strings.TrimSuffix(words("printf", "%s", text), "\x00")).Output()
	if err != nil || string(out) != text {
		t.Errorf("%q, %v", out, err)
	}
}

func TestLeasesAreNoFixedAddresses(t *testing.T) {
	nics, _, err := parseInterfaces(`[{"ifname":"lo","link_type":"loopback"},{"ifname":"eth0","link_type":"ether","address":"00:16:3e:00:00:01","addr_info":[
		{"local":"10.0.0.5","prefixlen":24,"scope":"global","dynamic":true},{"local":"2001:db8::5","prefixlen":64,"scope":"global"},
		{"local":"2001:db8::abc","prefixlen":64,"scope":"global","dynamic":true},{"local":"fe80::1","prefixlen":64,"scope":"link"}]}]`,
		"", `[{"gateway":"fe80::2","dev":"eth0","protocol":"ra"}]`)
	if err != nil || len(nics) != 1 || !slices.Equal(nics[0].Addresses, []string{"dhcp", "2001:db8::5/64"}) || nics[0].Routes != nil {
		t.Errorf("%+v, %v", nics, err)
	}
}

func TestRecentFilesAreFetchedAgain(t *testing.T) {
	tr := &tree{have: map[string]file{}}
	listing := func() (files []file) {
		for _, record := range []string{"f 1:1 1 5:8 10.5 10.5 old", "f 1:2 1 5:8 99.9 10.5 recent"} {
			f, err := parseFile(record, 100)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, f)
		}
		return files
	}
	for _, f := range listing() {
		tr.have[f.name] = f
	}
	if again := tr.changed(listing()); len(again) != 1 || again[0].name != "recent" {
		t.Errorf("%+v", again)
	}
}

func TestLimitOfFiles(t *testing.T) {
	limittest.Try(t, "files of a volume that `--from` copies", func(_ *testing.T, n int64) error { return new(tree).checkCount(int(n)) })
}

func TestRoomOfSparseAndCompressedFiles(t *testing.T) {
	f := file{kind: 'f', size: 80 << 20, stored: 4 << 20}
	for kind, want := range map[string]uint64{"ext4": 4 << 20, "zfs": 80 << 20} {
		if got := (&tree{mount: mount{kind: kind}}).room(f); got != want {
			t.Errorf("%s: %d", kind, got)
		}
	}
}

func FuzzListing(f *testing.F) {
	f.Add("f 2049:12 2 5:8 1700000000.5 1700000000.5 etc/a b")
	f.Add("d 2049:2 9 4096:8 1700000000.5 1700000000.5 ")
	f.Fuzz(func(t *testing.T, record string) {
		if got, err := parseFile(record, 1); err == nil && (strings.HasPrefix(got.name, "/") || slices.Contains(strings.Split(got.name, "/"), "..")) {
			t.Errorf("%q leaves its tree", got.name)
		}
	})
}

// The last round has no mounts to go by.
func TestOnlyWhatIsMountedIsExcluded(t *testing.T) {
	root := &tree{mount: mount{device: "8:1", root: "/", point: "/"}}
	o := &Original{Container: &foreign.Container{Foreign: []string{"/media", "/data"}}, trees: []*tree{root}}
	o.mounted = []mount{root.mount, {device: "8:2", root: "/", point: "/media"}}
	for _, mounts := range [][]mount{o.mounted, nil} {
		if tests := o.excluded(root, mounts); !slices.Contains(tests, "./media") || slices.Contains(tests, "./data") {
			t.Errorf("with %v: %q", mounts, tests)
		}
	}
}
