package cluster

import (
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// full is a spec in which every field that can change has a value.
func full() Spec {
	return Spec{
		Template: "debian", Hostname: "a", Resources: Resources{1500, 1 << 30, 2 << 30}, SwapBytes: 3, CPUUnits: 4, CPULimit: 5,
		BootOrder: 8, Description: "d", Tags: []string{"web"},
		NumProc: 60, OnBoot: true, PostCopy: true, Init: []string{"/sbin/init"}, Privileged: true, Storage: "nfs", HA: true, HAPriority: 7, FullSandbox: true,
		Fallback: FallbackStop, AllowInodeChange: true, NoRebalance: true, Nesting: true, Protect: true, UserData: "#cloud-config\n",
		Replica: "n2", ReplicaInterval: time.Minute, MaxDataLoss: time.Hour,
		Volumes: []Volume{{Name: "data"}}, Binds: []Bind{{Source: "/srv"}}, Devices: []string{DeviceTun},
		Net: Network{Bridge: "br0", MAC: "02:00:00:00:00:01", Addresses: []string{"10.0.0.5/24"}, Gateway: "10.0.0.1", Nameserver: []string{"10.0.0.1"},
			Name: "lan", Search: []string{"example.com"}, Rate: 1e6, Interfaces: []Interface{{Name: "eth1"}}},
		Layout: LayoutImage, DiskInodes: 1000, CPUMask: "0", IOPrio: new(0), IOLimit: 1 << 20, IOPSLimit: 9, Unlimited: Unlimited{true, true, true},
		Rules: Rules{Pool: "p", Constraints: []string{"disk=ssd"}, Affinity: []string{"a"}, AntiAffinity: []string{"b"}, Spread: []string{"b"}},
	}
}

func TestTakeAll(t *testing.T) {
	got, err := Spec{}.Take(full(), FieldNames())
	if err != nil {
		t.Fatal(err)
	}
	want := full()
	want.Template, want.Storage, want.Privileged, want.Net.MAC = "", "", false, ""
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
}

// TestTakeOne: each name is the path of the field in the spec's JSON, and takes that field and nothing else.
func TestTakeOne(t *testing.T) {
	for _, f := range FieldNames() {
		got, err := Spec{}.Take(full(), []string{f})
		if err != nil {
			t.Fatal(err)
		}
		for _, other := range FieldNames() {
			have, empty := at(t, got, other), at(t, Spec{}, other)
			if changed := !reflect.DeepEqual(have, empty); changed != (other == f) {
				t.Errorf("Take(%s): %s changed is %v", f, other, changed)
			}
		}
	}
}

// at looks a path up in the spec's JSON.
func at(t *testing.T, s Spec, path string) any {
	t.Helper()
	b, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	var v any
	if err := json.Unmarshal(b, &v); err != nil {
		t.Fatal(err)
	}
	for _, p := range strings.Split(path, ".") {
		m, _ := v.(map[string]any) // left out when it is empty
		v = m[p]
	}
	return v
}

func TestTakeRefuses(t *testing.T) {
	for _, f := range [][]string{nil, {"template"}, {"privileged"}, {"net.mac"}, {"nonsense"}} {
		s, err := full().Take(Spec{}, f)
		var invalid *InvalidError
		if !errors.As(err, &invalid) {
			t.Errorf("Take(%v): %v", f, err)
		}
		if !reflect.DeepEqual(s, full()) {
			t.Errorf("Take(%v) changed the spec", f)
		}
	}
}

// A field without a row would be stored without validation or format gate.
func TestEveryFieldIsAParameter(t *testing.T) {
	var spec Spec
	var walk func(prefix string, v reflect.Value)
	walk = func(prefix string, v reflect.Value) {
		for i := range v.NumField() {
			name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
			switch field := v.Field(i); {
			case slices.ContainsFunc(params, func(p Param) bool { return p.Field == prefix+name && p.at(&spec) == field.Addr().Interface() }):
			case field.Kind() == reflect.Struct:
				walk(prefix+name+".", field)
			default:
				t.Errorf("%s%s has no row in params", prefix, name)
			}
		}
	}
	walk("", reflect.ValueOf(&spec).Elem())
}
