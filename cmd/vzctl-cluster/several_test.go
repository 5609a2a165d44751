package main

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// shop has a database that boots first, two web servers, and a container without tags, name or address.
func shop(t *testing.T) *fake {
	like := func(ctid, name, node string, order uint64, tags ...string) cluster.Container {
		return web(func(c *cluster.Container) {
			c.CTID, c.Name, c.Node, c.Spec.BootOrder, c.Spec.Tags = ctid, name, node, order, tags
		})
	}
	bare := like("104", "", "n1", 0)
	bare.Spec.Net.Addresses = []string{cluster.AddressDHCP}
	db := like("103", "db", "n2", 9, "shop")
	db.Spec.Rules.Pool = "ssd"
	return newFake(t).withoutJobs(cluster.Migration{ID: "1"}).has(like("101", "web", "n1", 0, "shop", "front-end"), like("102", "no", "n-2", 0, "shop", "front.end"), db, bare)
}

// accepts answers a start or stop, and refuses it for some CTIDs. It returns the keys so far.
func accepts(f *fake, method string, refused ...string) func() (keys []string) {
	f.answer[method] = func(req proto.Message) (proto.Message, error) {
		name := req.(*vzpb.ContainerOpRequest).Name
		if slices.Contains(refused, name) {
			return nil, status.Error(codes.FailedPrecondition, "locked")
		}
		return containerResp(web(func(c *cluster.Container) { c.CTID = name })), nil
	}
	return func() (keys []string) {
		f.mu.Lock()
		defer f.mu.Unlock()
		for _, r := range f.requests {
			if r, ok := r.(*vzpb.ContainerOpRequest); ok {
				keys = append(keys, r.OpKey)
			}
		}
		return keys
	}
}

func TestSeveralFollowBootOrder(t *testing.T) {
	for verb, at := range map[string]int{"Start": 0, "Stop": 2} {
		f := shop(t)
		keys := accepts(f, verb+"Container")
		doc := f.run(t, strings.ToLower(verb), "--tag", "shop", "--detach", "--op-key", "k", "-j").ok(t).doc(t)
		if got := keys(); len(got) != 3 || got[at] != "k.103" || len(doc["containers"].([]any)) != 3 {
			t.Errorf("%s: keys %q, document %v", verb, got, doc)
		}
	}
}

func TestSeveralReportEachFailure(t *testing.T) {
	f := shop(t)
	keys := accepts(f, "StopContainer", "102", "103")
	f.run(t, "stop", "web", "nobody", "--detach").fails(t, 3, "NOT_FOUND")
	f.run(t, "stop", "--tag", "shop,other").fails(t, 3, "NOT_FOUND", "no container matches")
	f.run(t, "stop", "web", "--tag", "shop").fails(t, 2, "USAGE", "not both")
	f.run(t, "stop", "--tag", "").fails(t, 2, "USAGE")
	f.run(t, "stop", "--node", "").fails(t, 2, "USAGE")
	f.run(t, "stop").fails(t, 2, "USAGE", "CTID missing")
	if len(keys()) > 0 {
		t.Fatalf("requests were sent: %q", keys())
	}
	f.run(t, "stop", "web,101", "no", "--detach").fails(t, 8, "PARTIAL", "1 of 2 containers are being stopped", "no: CONFLICT: locked")
	f.run(t, "stop", "no", "db", "--detach").fails(t, 4, "CONFLICT", "0 of 2")
	f.run(t, "stop", "web", "db", "--dry-run").fails(t, 4, "CONFLICT", "1 of 2 containers would be stopped")
}

func TestMigrateSelected(t *testing.T) {
	f := shop(t).says("Migrate", migrationResp(cluster.Migration{ID: "1"}), nil)
	f.run(t, "migrate", "--tag", "shop", "--to", "n2", "--detach", "--op-key", "k").ok(t)
	if req, n := last[*vzpb.MigrateRequest](f); n != 2 || req.OpKey != "k.102" || !slices.Equal(req.With, []string{"101", "102", "103"}) {
		t.Errorf("%d requests, the last %v", n, req)
	}
	f.run(t, "migrate", "web", "db", "--to", "n3", "--detach").ok(t)
	if req, n := last[*vzpb.MigrateRequest](f); n != 4 || req.Name != "103" || req.To != "n3" {
		t.Errorf("two operands and --to: %d requests, the last %v", n, req)
	}
}

func TestDryRunOfSeveralMovesNothing(t *testing.T) {
	f := shop(t)
	f.answer["Migrate"] = func(req proto.Message) (proto.Message, error) {
		if req.(*vzpb.MigrateRequest).Name == "103" {
			return nil, status.Error(codes.FailedPrecondition, "no room")
		}
		return migrationResp(cluster.Migration{}), nil
	}
	f.run(t, "migrate", "web,db", "--dry-run").fails(t, 4, "CONFLICT", "1 of 2 containers would be moved")
}

func TestInventory(t *testing.T) {
	r := shop(t).run(t, "inventory")
	for _, want := range []string{"    \"no\":\n      ansible_host: 10.0.0.5\n", "    node_n_2:\n      hosts:\n        \"no\": {}\n", "    pool_ssd:\n      hosts:\n        db: {}\n"} {
		if !strings.Contains(r.out, want) {
			t.Errorf("it lacks %q:\n%s", want, r.out)
		}
	}
	if r.code != 0 || strings.Contains(r.out, "104") || !strings.Contains(r.err, "104 has no address") || !strings.Contains(r.err, "both the group tag_front_end") {
		t.Errorf("exit %d, stderr %q, stdout\n%s", r.code, r.err, r.out)
	}
}

func TestInventoryLeavesAnsiblesNamesAlone(t *testing.T) {
	for _, name := range []string{"all", "ungrouped", "localhost"} {
		r := newFake(t).has(web(func(c *cluster.Container) { c.Name = name })).run(t, "inventory", "--list")
		if r.code != 0 || strings.Contains(r.out, `"`+name+`"`) || !strings.Contains(r.out, `"101": {`) || !strings.Contains(r.err, "something else to Ansible") {
			t.Errorf("exit %d, stderr %q, stdout\n%s", r.code, r.err, r.out)
		}
	}
}

func TestListTakesOtherNamesOfColumns(t *testing.T) {
	got := newFake(t).has(web()).run(t, "list", "-H", "-o", "veid,VPSID,CTID,IP_ADDR,smart_name,physpages.l", "-s", "-VEID").ok(t).out
	if want := "101 101 101 10.0.0.5/24 10.0.0.6/24 web 131072"; strings.Join(strings.Fields(strings.ReplaceAll(got, ",", " ")), " ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOrdinaryValues(t *testing.T) {
	f := newFake(t).says("CreateContainer", containerResp(web()), nil)
	f.run(t, "create", "web", "--ostemplate", "x", "--detach", "--network", "lan", "--cpuunits", "2000.0", "--ipadd", "10.0.0.5/255.255.254.0", "--tag", "a,b", "--tag", "a").ok(t)
	req, _ := last[*vzpb.CreateContainerRequest](f)
	for _, want := range []string{`"cpuunits":2000,`, `["10.0.0.5/23"]`, `"tags":["a","b"]`} {
		if !strings.Contains(string(req.SpecJson), want) {
			t.Errorf("%s lacks %s", req.SpecJson, want)
		}
	}
	f.run(t, "create", "web", "--ostemplate", "x", "--cpuunits", "2000.5").fails(t, 2, "USAGE")
	f.run(t, "create", "web", "--ostemplate", "x", "--ipadd", "10.0.0.5/255.0.255.0").fails(t, 2, "USAGE", "not a netmask")
	f.run(t, "create", "web", "--ostemplate", "x", "--tag", "{{x}}").fails(t, 2, "USAGE", "not a tag")
}

func TestSeveralOmitNoneWhoseRecordCannotBeRead(t *testing.T) {
	f := shop(t)
	keys, list := accepts(f, "StopContainer"), f.answer["ListContainers"]
	f.answer["ListContainers"] = func(req proto.Message) (proto.Message, error) {
		if len(keys()) > 0 {
			return nil, status.Error(codes.Unavailable, "no leader")
		}
		return list(req)
	}
	f.run(t, "stop", "--tag", "front-end", "--dry-run", "--timeout", "2s").fails(t, 5, "UNREACHABLE", "web")
}
