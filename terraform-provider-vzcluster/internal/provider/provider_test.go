package provider

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/providerserver"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"

	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

var update = flag.Bool("update", false, "write the reference in docs/opentofu.md")

func TestFrameworkAcceptsTheSchemas(t *testing.T) {
	resp, err := providerserver.NewProtocol6(New())().GetProviderSchema(t.Context(), &tfprotov6.GetProviderSchemaRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range resp.Diagnostics {
		t.Errorf("%s: %s", d.Summary, d.Detail)
	}
}

func TestReference(t *testing.T) {
	const page, mark = "../../../docs/opentofu.md", "-update -->\n"
	var b strings.Builder
	b.WriteString("\n### Provider\n\n| setting | meaning |\n| --- | --- |\n")
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&b, "| `%s` | %s |\n", name, settings[name].GetMarkdownDescription())
	}
	var rows func(prefix string, attributes []kind.Attribute)
	rows = func(prefix string, attributes []kind.Attribute) {
		for _, a := range attributes {
			if a.Doc == "" {
				t.Errorf("%s%s has no description", prefix, a.Name)
			}
			notes := map[kind.Mode]string{kind.Required: ", required", kind.Chosen: ", chosen", kind.Computed: ", computed"}[a.Mode]
			if a.WriteOnly {
				notes += ", write-only"
			}
			if a.Sensitive {
				notes += ", sensitive"
			}
			fmt.Fprintf(&b, "| `%s%s` | %s%s | %s |\n", prefix, a.Name, a.Type, notes, a.Description())
			rows(a.Name+".*.", a.Nested)
		}
	}
	for _, k := range kinds {
		fmt.Fprintf(&b, "\n### vzcluster_%s\n\n%s\n\n| attribute | type | meaning |\n| --- | --- | --- |\n", k.Name, k.Doc)
		rows("", k.Attributes)
	}
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	head, reference, _ := strings.Cut(string(text), mark)
	if *update {
		if err := os.WriteFile(page, []byte(head+mark+b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if reference != b.String() {
		t.Error("the reference in docs/opentofu.md is stale; run this test with -update")
	}
}

func TestValidation(t *testing.T) {
	type o = object.Object
	valid := map[string]o{
		"container":       {"name": "web", "template": "base"},
		"network":         {"name": "back", "driver": "vxlan"},
		"forward":         {"network": "back", "port": int64(80), "container_id": "101"},
		"template":        {"name": "base", "source": "x.tar"},
		"backup_schedule": {"all": true, "repository": "offsite"},
	}
	for _, c := range []struct {
		kind   string
		change o
		want   string // empty: it is valid
	}{
		{"container", o{"memory": "1.5GiB", "cpus": "unlimited", "swap": "0", "addresses": []any{"10.0.0.5/255.0.0.0", "auto6"}}, ""},
		{"container", o{"ha": true, "replica": object.Unknown, "template": object.Unknown}, ""},
		{"container", o{"tags": []any{"a", object.Unknown}}, ""},
		{"container", o{"name": nil, "ctid": int64(200)}, ""},
		{"container", o{"name": nil}, "give it a name"},
		{"container", o{"ctid": int64(7)}, "ctid: "},
		{"container", o{"memory": "512"}, "memory: it has no unit"},
		{"container", o{"memory": "0M"}, "memory: it is zero"},
		{"container", o{"memory": "1K", "network": object.Unknown}, `memory: the value "1024": out of range`},
		{"container", o{"mac": ""}, "mac: it is empty"},
		{"container", o{"cpus": "0.0001"}, "cpus: "},
		{"container", o{"processes": int64(-1)}, "processes: it is negative"},
		{"container", o{"tags": []any{nil}}, "tags: one of its elements is null"},
		{"container", o{"ha": true}, "ha: "},
		{"container", o{"nameservers": []any{"dns"}}, "nameservers: "},
		{"container", o{"volumes": o{"data": o{"mount_point": "", "size": "1G"}}}, "volumes: mount point"},
		{"container", o{"volumes": o{"data": nil}}, "volumes: one of its elements is null"},
		{"container", o{"interfaces": o{"eth9": o{"network": "back"}}}, "interfaces: "},
		{"container", o{"initial_ssh_keys": []any{"secret"}}, "initial_ssh_keys: "},
		{"container", o{"initial_password": "secret\n"}, "initial_password: "},
		{"container", o{"user_data": "secret"}, "user_data: "},
		{"network", o{"subnets": []any{o{"cidr": "10.0.0.0/24", "range": "10.0.0.5-10.0.0.9"}}}, ""},
		{"network", o{"subnets": []any{o{"cidr": "10.0.0.0"}}}, "subnets: "},
		{"network", o{"vlan": int64(3)}, "only with the driver bridged"},
		{"forward", o{"port": int64(65616)}, "port: "},
		{"forward", o{"container_id": "web"}, "container_id: "},
		{"forward", o{"protocol": "sctp"}, "protocol: "},
		{"template", o{"name": "Base"}, "name: "},
		{"backup_schedule", o{"schedule": "CRON_TZ=Europe/Berlin 30 2 * * *"}, ""},
		{"backup_schedule", o{"schedule": ""}, "schedule: "},
		{"backup_schedule", o{"pool": "db"}, "exactly one"},
		{"backup_schedule", o{"all": nil, "pool": ""}, "exactly one"},
		{"backup_schedule", o{"exclude": []any{"/"}}, "exclude: "},
	} {
		config := maps.Clone(valid[c.kind])
		maps.Copy(config, c.change)
		got := ""
		if err := kinds[slices.IndexFunc(kinds, func(k kind.Kind) bool { return k.Name == c.kind })].Check(config); err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) || c.want == "" && got != "" || strings.Contains(got, "secret") {
			t.Errorf("%s with %v: %q, want %q", c.kind, c.change, got, c.want)
		}
	}
}
