package importer

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func optionsOf(t *testing.T, args ...string) *Options {
	m, flags := &Options{}, pflag.NewFlagSet("", pflag.ContinueOnError)
	m.RegisterCopy(flags)
	RegisterGrant(flags, &m.Grants)
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}
	return m
}

// The flags of the refusal, as a shell reads them, are the grants; and they grant nothing else.
func TestGrants(t *testing.T) {
	spec := cluster.Spec{Privileged: true, Devices: []string{"tun", "/dev/kvm"},
		Binds: []cluster.Bind{{Source: "/it's $(a b)", MountPoint: "/m", ReadOnly: true, IDRanges: "100000"}}}
	refusal := optionsOf(t).requireGrants(spec)
	_, advice, _ := strings.Cut(fmt.Sprint(refusal), GrantAdvice)
	advice, _, _ = strings.Cut(advice, "; to go without")
	words, err := exec.Command("sh", "-c", `printf '%s\n' `+advice).Output()
	if err != nil || strings.Count(advice, "--grant") != 3 {
		t.Fatalf("%v: %v", refusal, err)
	}
	granted := optionsOf(t, strings.Split(strings.TrimSpace(string(words)), "\n")...)
	if err := granted.requireGrants(spec); err != nil {
		t.Error(err)
	}
	for _, other := range []cluster.Bind{
		{Source: spec.Binds[0].Source, MountPoint: "/m", IDRanges: "100000"}, {Source: spec.Binds[0].Source, MountPoint: "/m", ReadOnly: true},
		{Source: "/", MountPoint: "/m", ReadOnly: true, IDRanges: "100000"},
	} {
		if granted.requireGrants(cluster.Spec{Binds: []cluster.Bind{other}}) == nil {
			t.Errorf("%v is granted too", other)
		}
	}
	own := optionsOf(t, "--bind=/a:/m,idmap=5", "--device=/dev/kvm")
	own.Privileged = new(true)
	if spec, err = own.Attach.Apply(spec); err != nil || own.requireGrants(spec) != nil {
		t.Errorf("what the caller gives needs a grant: %v, %v", err, own.requireGrants(spec))
	}
}

func TestRestoredSpecNeedsGrants(t *testing.T) {
	of := backup.Manifest{CTID: "101", Spec: cluster.Spec{Template: "t", Privileged: true, Binds: []cluster.Bind{{Source: "/nas", MountPoint: "/m", IDRanges: "100000"}}}}
	for flags, want := range map[string]string{
		"": "give --grant privileged --grant bind=/nas:/m,idmap=100000",
		"--grant=privileged --bind=/nas:/m,shared":                                          "give --grant bind=/nas:/m,shared,idmap=100000",
		"--grant=privileged --bind-del=all --bind=/nas:/m":                                  "give --grant bind=/nas:/m,idmap=100000",
		"--grant=privileged --bind=/nas:/m,shared --grant=bind=/nas:/m,shared,idmap=100000": `"shared":true,"id_ranges":"100000"`,
		"--grant=privileged --bind-del=/m --bind=/nas:/data":                                "has had idmap=100000",
		"--grant=privileged --bind=/nas:/m,idmap=yes":                                       `"id_ranges":"0"`,
	} {
		m := Importer{Options: *optionsOf(t, strings.Fields(flags)...)}
		if spec, err := m.RestoredSpec(t.Context(), of); !strings.Contains(fmt.Sprint(string(spec), err), want) {
			t.Errorf("%s: %s, %v", flags, spec, err)
		}
	}
}

func TestCallerAcceptsTheGuestsAddressInASpec(t *testing.T) {
	eth1 := cluster.Interface{Name: "eth1", Addresses: []string{"10.50.0.9/24"}}
	nic, m := claiming(t, "back", eth1.Addresses[0], false).NICs[0], Options{}
	if len(m.claims(nic, eth1)) != 1 {
		t.Fatal("the address is not the guest's claim")
	}
	m.Spec.Net.Interfaces, m.Fields = []cluster.Interface{eth1}, []string{cluster.FieldInterfaces}
	if claims := m.claims(nic, eth1); len(claims) > 0 {
		t.Error(claims)
	}
}

// surveyOf reads NAME for a program, NAME>TARGET for a link, and NAME= for another file.
func surveyOf(names ...string) *survey {
	s := newSurvey(nil, []string{"/srv/data"})
	for _, name := range names {
		e := &fstree.Entry{Mode: unix.S_IFREG | 0o755}
		if name, e.Target, _ = strings.Cut(name, ">"); e.Target != "" {
			e.Mode = unix.S_IFLNK | 0o777
		} else if strings.HasSuffix(name, "=") {
			e.Mode = unix.S_IFREG | 0o644
		}
		for part := range strings.SplitSeq(strings.TrimSuffix(name, "="), "/") {
			e.Path = e.Path.Join(part)
		}
		s.add(e)
	}
	return s
}

func TestStartIsChecked(t *testing.T) {
	spec := cluster.Spec{Binds: []cluster.Bind{{Source: "/a", MountPoint: "/srv/data"}}}
	for files, want := range map[string]string{
		"sbin/init": "<nil>",
		"sbin>usr/sbin usr/sbin/init>../lib/systemd/systemd usr/lib/systemd/systemd": "<nil>",
		"sbin/init>/../../bin/busybox bin/busybox":                                   "<nil>",
		"sbin/init>/srv/data/init":                                                   "<nil>",
		"sbin/init=":                                                                 "its init",
		"sbin/init>/bin/busybox":                                                     "its init",
		"sbin/init>init":                                                             "its init",
		"sbin/init proc=":                                                            "/proc is not a directory",
		"sbin/init sys>tmp":                                                          "/sys is not a directory",
		"sbin/init srv>var":                                                          "/srv is a symbolic link",
		"sbin/init srv/data=":                                                        "/srv/data is not a directory",
	} {
		if err := surveyOf(strings.Fields(files)...).checkStart(spec); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", files, err, want)
		}
	}
}

func TestUnpackingIsChecked(t *testing.T) {
	var root *fstree.Path
	image := cluster.Spec{Layout: cluster.LayoutImage, Resources: cluster.Resources{DiskBytes: 64 << 20}}
	roomy := image
	roomy.DiskInodes = 10000
	many := newSurvey(nil, nil)
	for i := range image.Disk().Geometry().Inodes() {
		many.add(&fstree.Entry{Path: root.Join(fmt.Sprint(i)), Mode: unix.S_IFREG})
	}
	linked := func(name, first *fstree.Path) *survey {
		s := newSurvey([]string{"/data", "/data/in"}, nil)
		s.add(&fstree.Entry{Path: name.Join("b"), Link: first.Join("a")})
		return s
	}
	data, volume := root.Join("data"), cluster.Spec{Volumes: []cluster.Volume{{Name: "v", MountPoint: "/data"}}}
	for i, c := range []struct {
		files *survey
		spec  cluster.Spec
		want  string
	}{
		{many, image, "--diskinodes"}, {many, roomy, "<nil>"}, {many, cluster.Spec{}, "<nil>"},
		{linked(root, data), volume, "hard link"}, {linked(data, root), volume, "hard link"},
		{linked(data, data.Join("in")), volume, "<nil>"}, {linked(root, data), cluster.Spec{}, "<nil>"},
	} {
		if err := c.files.checkRoom(c.spec); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%d: %v, want %s", i, err, c.want)
		}
	}
}

func TestDirectoriesInThePlaceOfNames(t *testing.T) {
	var root *fstree.Path
	var served cluster.Spec
	served.Net.Nameserver = []string{"192.0.2.1"}
	for name, always := range map[string]bool{"hostname": true, "hosts": true, "resolv.conf": false} {
		s := surveyOf("etc/" + name + "=")
		if err := s.checkNames(served); err != nil {
			t.Error(err)
		}
		s.add(&fstree.Entry{Path: root.Join("etc").Join(name), Mode: unix.S_IFDIR})
		if with, without := s.checkNames(served), s.checkNames(cluster.Spec{}); with == nil || (without != nil) != always {
			t.Errorf("%s: %v; without name servers: %v", name, with, without)
		}
	}
}

func TestLimitOfRememberedNames(t *testing.T) {
	limittest.Try(t, "names of links and programs that a dry run remembers", func(_ *testing.T, n int64) error {
		const each = 1024
		var names []string
		for i := range n / each {
			names = append(names, fmt.Sprintf("%07d>%s", i, strings.Repeat("x", each-8-nodeBytes)))
		}
		if names[0] += strings.Repeat("x", int(n%each)); surveyOf(names...).checkStart(cluster.Spec{}) == nil {
			return errors.New("the missing init is not found")
		}
		return nil
	})
}

func FuzzStartCheck(f *testing.F) {
	f.Add("sbin>usr/sbin usr/sbin/init>../a a")
	f.Fuzz(func(t *testing.T, files string) {
		// The last names make the init and undo any link on the way to it. The empty one is the root.
		if err := surveyOf(append(strings.Fields(files), "=", "sbin=", "sbin/init")...).checkStart(cluster.Spec{}); strings.HasPrefix(fmt.Sprint(err), "its init") && len(files) < maxLookupBytes/100 {
			t.Error(err)
		}
	})
}
