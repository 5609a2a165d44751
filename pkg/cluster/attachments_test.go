package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// attached applies flags such as "volume=data,mp=/data,size=1G" to a spec, and validates it.
func attached(s Spec, flags string) (_ Spec, err error) {
	s.Template = "t"
	edits := map[string][]string{}
	for flag := range strings.FieldsSeq(flags) {
		name, value, _ := strings.Cut(flag, "=")
		edits[name+"s"] = append(edits[name+"s"], value)
	}
	for field, add := range edits {
		if s, err = s.Edit(ListEdit{Field: field, Add: add}); err != nil {
			return s, err
		}
	}
	return s, s.WithDefaults().Validate()
}

func TestAttachmentsAreRefused(t *testing.T) {
	const data = "volume=data,mp=/data,size=1G"
	for flags, want := range map[string]string{
		"volume=data,mp=/data":                               "needs mp and size",
		"volume=data,size=1G":                                "needs mp and size",
		"volume=data,mp=/data,size=10":                       "units",
		"volume=data,mp=/data,size=1K":                       "out of range",
		"volume=data,mp=/data,size=2M,layout=image":          "for an image",
		"volume=../x,mp=/data,size=1G":                       "not a volume name",
		"volume=data,mp=data,size=1G":                        "absolute",
		"volume=data,mp=/a/../proc,size=1G":                  "absolute",
		"volume=data,mp=/,size=1G":                           "overlaps",
		"volume=data,mp=/run,size=1G":                        "overlaps",
		"volume=data,mp=/dev/x,size=1G":                      "overlaps",
		data + ",size=2G":                                    "exactly one",
		data + ",ro=1":                                       "is not mp",
		data + ",layout=image,storage=nfs":                   "no images",
		data + ",storage=a volume=b,mp=/b,size=1G,storage=b": "one shared storage",
		data + " volume=b,mp=/data/b,size=1G":                "overlaps the mount at /data",
		data + " bind=/srv:/data":                            "overlaps the mount at /data",
		"bind=/a:/x bind=/b:/x":                              "overlaps",
		"bind=/srv":                                          "HOSTDIR:GUESTDIR",
		"bind=srv:/srv":                                      "absolute",
		"bind=/srv:/srv,ro":                                  "not shared or idmap",
		"device=kvm":                                         "not tun, fuse",
		"device=/dev/../etc/shadow":                          "absolute",
		"device=/dev/pts/0":                                  "its own",
	} {
		if _, err := attached(Spec{}, flags); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", flags, err, want)
		}
	}
	for flags, ok := range map[string]bool{data + " device=tun": true, data + ",storage=local": false, "bind=/a:/a,shared": false, "device=/dev/kvm": false} {
		if _, err := attached(Spec{Storage: "nfs", HA: true}, flags); (err == nil) != ok {
			t.Errorf("with --ha, %s: %v", flags, err)
		}
	}
}

func TestVolumeEditsChangeOnlyTheirKeys(t *testing.T) {
	s, err := attached(Spec{Layout: LayoutImage}, "volume=a,mp=/a/,size=1G,backup=no volume=b,mp=/ab,size=2G,storage=nfs volume=a,size=3G volume=b,mp=none")
	want := []Volume{{"a", "/a", 3 << 30, LayoutImage, "", true}, {"b", "", 2 << 30, "", "nfs", false}}
	if err != nil || !slices.Equal(s.Volumes, want) {
		t.Errorf("got %v, %v; want %v", s.Volumes, err, want)
	}
	if got := s.Need().DiskBytes; got != 3<<30 {
		t.Errorf("placement counts %d bytes of its volumes", got)
	}
}

func TestWhatPinsAndWhatOldAgentsGet(t *testing.T) {
	for flags, pins := range map[string]int{"bind=/a:/a,shared device=/dev/net/tun device=fuse": 0, "bind=/a:/a:ro device=/dev/kvm": 2, "volume=a,mp=/a,size=1G": 0} {
		s, err := attached(Spec{}, flags)
		if got := (Container{Spec: s}).Pins().InAnyMode(); err != nil || len(got) != pins {
			t.Errorf("%s: %v, %v", flags, got, err)
		}
		if s.UnsupportedBy(Features{Format: Format4}) == "" || s.UnsupportedBy(Features{Format: Format5}) != "" {
			t.Errorf("%s is not for agents from format 5 on", flags)
		}
	}
	if why := (Spec{Protect: true}).UnsupportedBy(Features{}); why != "" {
		t.Errorf("protect: %s", why)
	}
}

func TestSnapshotsListTheirVolumes(t *testing.T) {
	c := Container{Spec: Spec{Volumes: []Volume{{Name: "a"}, {Name: "b"}}}}
	c.OpenTask(Task{Kind: TaskSnapshot}, time.Now())
	c.CloseTask(TaskResult{}, time.Now())
	if got := c.Snapshots[0].Volumes; !slices.Equal(got, []string{"a", "b"}) {
		t.Error(got)
	}
}

func FuzzParseVolume(f *testing.F) {
	f.Add("data,mp=/var/lib/x/,size=1.5G,layout=dir,storage=nfs,backup=no")
	f.Add("a,mp=none,size=16M,layout=image,storage=local")
	f.Fuzz(func(t *testing.T, text string) {
		v, err := ParseVolume(text, Volume{})
		if err != nil || v.validate() != nil {
			return
		}
		if again, err := ParseVolume(v.String(), Volume{}); err != nil || again != v {
			t.Errorf("%#v is read back as %#v, %v", v, again, err)
		}
	})
}

func FuzzParseBind(f *testing.F) {
	f.Add("/srv/a b/:/media:ro,shared,idmap=no")
	f.Fuzz(func(t *testing.T, text string) {
		if b, err := ParseBind(text); err == nil {
			if again, err := ParseBind(b.String()); err != nil || again != b {
				t.Errorf("%#v is read back as %#v, %v", b, again, err)
			}
		}
	})
}

func FuzzParseDevice(f *testing.F) {
	f.Add("/dev/net/tun")
	f.Add("/dev/dri/../../etc")
	f.Fuzz(func(t *testing.T, text string) {
		d, err := ParseDevice(text)
		if err == nil && d != DeviceTun && d != DeviceFuse && (!strings.HasPrefix(d, "/dev/") || strings.Contains(d+"/", "/../")) {
			t.Errorf("%q is accepted", d)
		}
	})
}

func TestReplacedBindKeepsItsIDMap(t *testing.T) {
	mapped := Spec{Binds: []Bind{{Source: "/nas", MountPoint: "/mnt", IDRanges: "100000"}}}
	for given, want := range map[string]string{
		"/nas:/mnt,shared":    "/nas:/mnt,shared,idmap=100000",
		"/other:/mnt/:ro":     "/other:/mnt:ro,idmap=100000",
		"/nas:/mnt,idmap=5":   "/nas:/mnt,idmap=5",
		"/nas:/mnt,idmap=no":  "/nas:/mnt,idmap=no",
		"/nas:/mnt,idmap=yes": "/nas:/mnt,idmap=0",
	} {
		if s, err := attached(mapped, "bind="+given); err != nil || s.Binds[0].String() != want {
			t.Errorf("%s: %v, %v", given, s.Binds, err)
		}
	}
}

func TestRemedyForAPinHasTheWholeBind(t *testing.T) {
	c := Container{CTID: "101", Spec: Spec{Binds: []Bind{{Source: "/$(a)", MountPoint: "/mnt", ReadOnly: true, NoIDMap: true}}}}
	if remedy := c.Pins()[0].Remedy; !strings.Contains(remedy, "set 101 --bind '/$(a):/mnt:ro,shared,idmap=no'") {
		t.Error(remedy)
	}
}
