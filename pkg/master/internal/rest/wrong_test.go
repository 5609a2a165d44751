package rest_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"mime/multipart"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/danielgtaylor/huma/v2"
)

// wrongValues returns JSON that the schema does not take.
func wrongValues(s *huma.Schema) []string {
	wrong := map[string][]string{
		"string": {`7`, `true`, `{}`, `[]`, `1e999`}, "boolean": {`"yes"`, `1`, `[]`}, "number": {`"1"`, `1e999`, `{}`},
		"integer": {`"1"`, `1.5`, `1e-1`, `1e20`, `1e999`, `1e999999999`, `18446744073709551616`, `-9223372036854775809`, `9007199254740992.5`, `true`},
		"array":   {`"a"`, `7`, `{}`, `[null]`}, "object": {`"a"`, `7`, `[]`},
	}[s.Type]
	if s.Minimum != nil {
		wrong = append(wrong, `-1`)
	}
	if s.Format == "int32" {
		wrong = append(wrong, `4294967296`)
	}
	if s.Type == "string" && (s.Format != "" || s.Enum != nil) {
		wrong = append(wrong, `"nonsense"`, `"10.0.0.0/255.0.255.0"`, `"2030-01-31T2:00:00+99:00"`)
	}
	if s.Properties != nil {
		wrong = append(wrong, `{"no_such_member": 1}`)
	}
	return wrong
}

// eachProperty visits all below s. wrap makes a whole body of a value at that path.
func eachProperty(s *huma.Schema, path string, wrap func(string) string, visit func(s *huma.Schema, path string, wrap func(string) string)) {
	if s.Ref != "" {
		s = document().schemas.SchemaFromRef(s.Ref)
	}
	if path != "" {
		visit(s, path[1:], wrap)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		eachProperty(s.Properties[name], path+"."+name, func(v string) string { return wrap(fmt.Sprintf("{%q: %s}", name, v)) }, visit)
	}
	if s.Items != nil {
		eachProperty(s.Items, path+"[0]", func(v string) string { return wrap("[" + v + "]") }, visit)
	}
	if values, ok := s.AdditionalProperties.(*huma.Schema); ok {
		eachProperty(values, path+".key", func(v string) string { return wrap(`{"key": ` + v + "}") }, visit)
	}
}

func (c client) sendOptions(request, options string) (int, object) {
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	if form.WriteField("options", options) != nil || form.WriteField("file", "x") != nil || form.Close() != nil {
		c.t.Fatal("cannot write the form")
	}
	resp, out := c.with("Content-Type", form.FormDataContentType()).do(request, body.String())
	return resp.StatusCode, out
}

func TestWrongValuesNameTheirField(t *testing.T) {
	admin, random, sent := newRig(t).admin(), rand.New(rand.NewPCG(1, 1)), 0
	judge := func(what, field string, status int, out object) {
		sent++
		detail, named := fmt.Sprint(out["detail"]), fmt.Sprint(out["field"])
		if status != 400 || !strings.HasPrefix(named, field) || !strings.Contains(detail, field) {
			t.Errorf("%s: %d %v, want a 400 about %s", what, status, out, field)
		}
	}
	for _, op := range document().operations {
		request := regexp.MustCompile(`\{\w+\}`).ReplaceAllString(op.request, "999")
		for _, p := range op.Parameters {
			wrong := map[string][]string{"integer": {"x", "-1", "1.5", "1e20", "0x10", "1/1"}, "boolean": {"perhaps"}}[p.Schema.Type]
			for _, v := range wrong {
				resp, out := admin.do(request+"?"+p.Name+"="+url.QueryEscape(v), "")
				judge(request+" "+v, p.Name, resp.StatusCode, out)
			}
		}
		for media, content := range op.RequestBody.Content {
			schema, isForm := content.Schema, strings.HasPrefix(media, "multipart/")
			if isForm {
				schema = schema.Properties["options"]
			}
			eachProperty(schema, "", func(v string) string { return v }, func(s *huma.Schema, path string, wrap func(string) string) {
				if !isForm && op.request != "POST /v1/leader/step-down" {
					admin.do(request, wrap("null")) // it may be taken; the rig judges the answer
				}
				wrong := wrongValues(s)
				for _, i := range random.Perm(len(wrong))[:3] {
					if body := wrap(wrong[i]); isForm {
						status, out := admin.sendOptions(request, body)
						judge(request+" "+body, path, status, out)
					} else {
						resp, out := admin.do(request, body)
						judge(request+" "+body, path, resp.StatusCode, out)
					}
				}
			})
		}
	}
	t.Log(sent, "requests")
}

func TestRefusalsNameTheirField(t *testing.T) {
	admin := newRig(t).admin()
	spec := func(members string) string { return `{"name": "web", "spec": {"template": "t", ` + members + `}}` }
	for _, c := range []struct{ request, body, field, says string }{
		{"POST /v1/containers", spec(`"resources": {"memory_bytes": 1}`), "spec.resources.memory_bytes", "for example 536870912"},
		{"POST /v1/containers", spec(`"resources": {"cpu_milli": 1e9}`), "spec.resources.cpu_milli", "for example 1000"},
		{"POST /v1/containers", spec(`"resources": {"memory_bytes": 1e9, "MEMORY_BYTES": "x"}`), "spec.resources.MEMORY_BYTES", "expected integer"},
		{"POST /v1/containers", spec(`"net": {"rate": 1}`), "spec.net.rate", "for example 100000000"},
		{"POST /v1/containers", spec(`"replica_interval": 5`), "spec.replica_interval", "for example 120000000000"},
		{"POST /v1/containers", spec(`"net": {"addresses": ["10.0.0.5", "--ram"]}`), "spec.net.addresses[1]", `"--ram": not an address`},
		{"POST /v1/containers", spec(`"net": {"interfaces": [{"name": "eth1", "mac": "x"}]}`), "spec.net.interfaces[0].mac", "Ethernet"},
		{"POST /v1/containers", spec(`"binds": [{"source": "/srv", "mp": "/proc"}]`), "spec.binds[0].mp", "overlaps"},
		{"POST /v1/containers", spec(`"nesting": true, "privileged": true`), "spec.nesting", "leave out `spec.privileged`"},
		{"POST /v1/containers", spec(`"fallback": "x"`), "spec.fallback", `"refuse, leave, restart, stop"`},
		{"POST /v1/containers", `{"name": "web"}`, "spec.template", "none given"},
		{"POST /v1/containers", `{"name": "Web", "spec": {"template": "t"}}`, "name", "not a container name"},
		{"POST /v1/capacity", `{"spec": {"resources": {"disk_bytes": 1}}}`, "spec.resources.disk_bytes", "for example 10737418240"},
		{"POST /v1/maintenance", `{"nodes": ["n1"], "options": {"bwlimit": 1}}`, "options.bwlimit", "for example 52428800"},
		{"POST /v1/containers/web/migrate", `{"max_downtime_ns": -1}`, "max_downtime_ns", "such as 200000000"},
		{"PATCH /v1/rebalance", `{"settings": {"threshold": 1}}`, "settings.threshold", "for example 80"},
		{"POST /v1/tokens", `{"ttl_ns": 1}`, "ttl_ns", "out of range"},
		{"POST /v1/users", `{"name": "x", "role": "viewer", "csr": "x"}`, "csr", "PEM"},
		{"POST /v1/networks", `{"name": "a", "spec": {"driver": "routed", "subnets": [{"prefix": "10.1.0.1/24"}]}}`, "spec.subnets[0].prefix", "use 10.1.0.0/24"},
		{"DELETE /v1/networks/a/forwards/http", "", "port", "expected integer"},
		{"GET /v1/containers/web/tasks/-1/watch", "", "task", "expected integer"},
		{"GET /v1/containers?dryrun", "", "dryrun", "unknown"},
	} {
		out := admin.want(400, c.request, c.body)
		if detail := out["detail"].(string); out["field"] != c.field || !strings.Contains(detail, c.field) || !strings.Contains(detail, c.says) {
			t.Errorf("%s %s: %v, want %s with %q", c.request, c.body, out, c.field, c.says)
		}
	}
}

func TestOrdinaryInputIsRead(t *testing.T) {
	admin := newRig(t).admin()
	for _, query := range []string{"nodes?page_size=1.0", "nodes?page_size=2e2", "nodes?page_size=010", "verify?limit=2e3", "audit?limit=1.0"} {
		admin.want(200, "GET /v1/"+query, "")
	}
	if out := admin.want(200, "PATCH /v1/migration-limits", `{"inbound": 3.0, "outbound": 0.4e1}`); out["inbound"] != 3.0 || out["outbound"] != 4.0 {
		t.Errorf("the limits are %v", out)
	}
	admin.want(404, "POST /v1/containers", `{"name": "web", "on": null, "spec": {"template": "t", "layout": "", "fallback": "", "max_data_loss": 3.1536e16}}`)
	out := admin.want(200, "POST /v1/networks", `{"name": "a", "spec": {"driver": "routed", "subnets": [{"prefix": "10.1.0.0/255.255.255.0"}]}}`)
	if got := string(must(json.Marshal(out["subnets"]))); got != `[{"prefix":"10.1.0.0/24"}]` {
		t.Errorf("the subnets are %s", got)
	}
}
