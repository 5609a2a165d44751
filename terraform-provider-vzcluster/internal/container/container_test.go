package container

import (
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

func TestEveryParameterHasAnAttribute(t *testing.T) {
	for _, p := range cluster.Params() {
		if attributeOf(p.Field) == "" {
			t.Errorf("add %s to params.go", p.Field)
		}
	}
}

// An attribute must set the field that it names in a change, and read back what it has set.
func TestAttributesReachTheirFields(t *testing.T) {
	samples := []any{"16M", "3", "1m0s", "100mbit", "10.0.0.1", "02:00:00:00:00:01", true, false, int64(3), []any{"10.0.0.1"}, []any{"tun"},
		object.Object{"data": object.Object{"mount_point": "/d", "size": "1G", "layout": "dir", "storage": "local", "backup": false}},
		object.Object{"/d": object.Object{"source": "/s", "read_only": true, "shared": true, "idmap": false, "id_ranges": "100000"}},
		object.Object{"eth1": object.Object{"network": "back", "addresses": []any{"auto"}, "mac": "02:00:00:00:00:01"}}}
	for _, p := range params {
		works := func(v any) bool {
			var s spec
			if object.Equal(p.get(&s), v) || p.set(&s, v) != nil || !object.Equal(p.get(&s), v) {
				return false
			}
			set := slices.DeleteFunc(cluster.Params(), func(theirs cluster.Param) bool { return !theirs.IsSet(&s) })
			return len(set) == 1 && set[0].Field == p.fields[0]
		}
		if !slices.ContainsFunc(samples, works) {
			t.Errorf("%s does not set exactly %s", p.Name, p.fields[0])
		}
	}
}

func TestKeep(t *testing.T) {
	for _, c := range []struct{ wishes, have, pools, want string }{
		{"auto", "10.0.0.2/24 fd00::2/64", "", "10.0.0.2/24 fd00::2/64"},
		{"auto", "10.0.0.2/24", "auto4 auto6", "10.0.0.2/24 auto6"},
		{"auto", "", "", "auto"},
		{"auto4", "10.0.0.2/24 fd00::2/64", "", "10.0.0.2/24"},
		{"auto4 auto4", "10.0.0.2/24", "", "10.0.0.2/24 auto4"},
		{"auto 10.0.0.2", "10.0.0.2/24 10.0.0.3/24", "", "10.0.0.3/24 10.0.0.2/24"},
		{"10.0.0.2/16", "10.0.0.2/24", "", "10.0.0.2/16"},
		{"10.0.0.2", "10.0.0.20/24", "", "10.0.0.2"},
		{"auto6 dhcp", "dhcp", "", "auto6 dhcp"},
	} {
		if got := strings.Join(keep(strings.Fields(c.wishes), strings.Fields(c.have), strings.Fields(c.pools)), " "); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestPlanAfterImport(t *testing.T) {
	type o = object.Object
	s := spec{Template: "base", Hostname: "web", OnBoot: true, Layout: cluster.LayoutImage,
		Net:     cluster.Network{Name: "back", MAC: "02:00:00:00:00:0a", Addresses: []string{"10.0.0.2/24"}},
		Volumes: []cluster.Volume{{Name: "old", Bytes: 1 << 30}, {Name: "data", MountPoint: "/data", Bytes: 1 << 30}}}.WithDefaults()
	state := describe(client.ContainerStatus{Container: cluster.Container{CTID: "101", Name: "web", Want: cluster.WantRunning, Spec: s}})
	data := func(v o) o { v["mount_point"] = "/data"; return o{"data": v} }
	for _, c := range []struct {
		name            string
		value           any
		change, replace bool
	}{
		{"memory", "0.5G", false, false}, {"cpus", "1.0", false, false}, {"nesting", false, false, false}, {"storage", "local", false, false},
		{"mac", "02-00-00-00-00-0A", false, false}, {"addresses", []any{"auto"}, false, false}, {"addresses", []any{"10.0.0.2"}, false, false},
		{"volumes", data(o{"size": "1G", "layout": "dir", "backup": true}), false, false}, {"initial_node", "n9", false, false},
		{"memory", "unlimited", true, false}, {"addresses", []any{}, true, false}, {"storage", "shared", true, false},
		{"volumes", data(o{"size": "1G", "backup": false}), true, false}, {"volumes", nil, true, false},
		{"template", "other", true, true}, {"ctid", int64(102), true, true},
	} {
		config := o{"name": "web", "template": "base", "volumes": data(o{"size": "1024M"})}
		config[c.name] = c.value
		planned, replace := Kind.Propose(config, state)
		if object.Equal(planned, state) == c.change || (replace != nil) != c.replace {
			t.Errorf("%+v: planned %v, replaced by %v", c, planned[c.name], replace)
		}
	}
}

func TestNoVolumeIsDropped(t *testing.T) {
	old := spec{Layout: cluster.LayoutImage, Volumes: []cluster.Volume{{Name: "data", MountPoint: "/data", Bytes: 1 << 30}}}
	next := old
	if err := setVolumes(&next, object.Object{"logs": object.Object{"mount_point": "/data", "size": "1G"}}); err != nil {
		t.Fatal(err)
	}
	want := []cluster.Volume{{Name: "data", Bytes: 1 << 30}, {Name: "logs", MountPoint: "/data", Bytes: 1 << 30, Layout: cluster.LayoutImage}}
	if !slices.Equal(next.Volumes, want) {
		t.Errorf("volumes %v", next.Volumes)
	}
}
