package rest_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rest"
)

var update = flag.Bool("update", false, "write docs/routes.md anew")

const routesPage = "../../../../docs/routes.md"

const routesIntro = `# REST routes

<!-- Written by pkg/master/internal/rest/matrix_test.go: run it with -update. -->

Who may use each route of the [REST API](api.md). It has the rule and the audit record of its [gRPC method](access.md). ` + "`/openapi.json`" + ` has the fields.

| route | does | method | viewer | operator | admin |
| --- | --- | --- | :-: | :-: | :-: |
`

type operation struct {
	request string
	Summary string
	Role    cluster.Role `json:"x-role"`
	Method  string       `json:"x-grpc-method"`
}

func operations(t *testing.T) (all []operation) {
	var doc struct {
		Paths map[string]map[string]operation
	}
	if err := json.Unmarshal(must(rest.Document()), &doc); err != nil {
		t.Fatal(err)
	}
	for _, path := range slices.Sorted(maps.Keys(doc.Paths)) {
		for _, verb := range slices.Sorted(maps.Keys(doc.Paths[path])) {
			op := doc.Paths[path][verb]
			op.request = strings.ToUpper(verb) + " " + path
			all = append(all, op)
		}
	}
	return all
}

func TestRoutesPage(t *testing.T) {
	want := routesIntro
	for _, op := range operations(t) {
		want += fmt.Sprintf("| `%s` | %s | `%s` |", op.request, op.Summary, op.Method)
		for _, role := range cluster.Roles() {
			want += map[bool]string{true: " yes |", false: "  |"}[role.Includes(op.Role)]
		}
		want += "\n"
	}
	want += commandsSection()
	if *update {
		if err := os.WriteFile(routesPage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(routesPage); err != nil || string(got) != want {
		t.Errorf("docs/routes.md is not fresh (%v); run this test with -update", err)
	}
}

// TestMatrix calls every route through a follower with every kind of credential.
func TestMatrix(t *testing.T) {
	r := newRig(t)
	nobody, admin := r.as(nil), r.admin()
	revoked := admin.token("")
	nobody.bearer(revoked).want(200, "DELETE /v1/session", "")
	type caller struct {
		client
		role  cluster.Role // empty: not authenticated
		token bool
	}
	callers := map[string]caller{
		"no token":               {client: nobody},
		"nonsense":               {client: nobody.bearer("x")},
		"made-up token":          {client: nobody.bearer(identity.NewBearer("admin").Reveal())},
		"revoked token":          {client: nobody.bearer(revoked)},
		"another user's secret":  {client: nobody.bearer(strings.Replace(admin.token(`{"user": "viewer"}`), "viewer", "admin", 1))},
		"claim in a header":      {client: nobody.with("Vz-On-Behalf-Of", "user/admin/"+r.users[cluster.RoleAdmin].Self().Serial)},
		"admin's viewer token":   {nobody.bearer(admin.token(`{"role": "viewer"}`)), cluster.RoleViewer, true},
		"bad token, certificate": {client: admin.bearer(revoked)},
	}
	for role, id := range r.users {
		callers[string(role)+" certificate"] = caller{r.as(id), role, false}
		callers[string(role)+" token"] = caller{nobody.bearer(r.as(id).token("")), role, true}
	}
	expired := nobody.bearer(r.as(r.users[cluster.RoleViewer]).token(`{"ttl_ns": 1000000000}`)) // last: a new token drops expired ones
	callers["expired token"] = caller{client: expired}
	time.Sleep(time.Second)
	if why := expired.want(401, "GET /v1/status", "")["detail"].(string); !strings.Contains(why, "expired") {
		t.Errorf("an expired token is told %q", why)
	}
	wildcards := regexp.MustCompile(`\{\w+\}`)
	ops := operations(t)
	last := slices.IndexFunc(ops, func(op operation) bool { return op.request == "DELETE /v1/session" }) // it ends the tokens
	logout := ops[last]
	for _, op := range append(slices.Delete(ops, last, last+1), logout) {
		request, body := wildcards.ReplaceAllString(op.request, "999"), ""
		if op.Method == "StepDown" {
			body = `{"to": "none"}`
		}
		for name, c := range callers {
			resp, out := c.do(request, body)
			want := 0
			switch {
			case c.role == "", op.Method == "Login":
				want = http.StatusUnauthorized
			case !c.role.Includes(op.Role), c.token && slices.Contains([]string{"CreateAPIToken", "AddUser", "RenewUser", "CreateToken", "SaveSnapshot"}, op.Method):
				want = http.StatusForbidden
			}
			if got := resp.StatusCode; want != 0 && got != want || want == 0 && (got == 401 || got == 403 || got == 405 || got >= 500 && got != 503) {
				t.Errorf("%s with %s: %s, want %d: %v", request, name, resp.Status, want, out)
			}
		}
		for _, header := range [][]string{{"Sec-Fetch-Site", "cross-site"}, {"Sec-Fetch-Site", "same-site"}, {"Origin", "https://other.example"}} {
			admin.with(header...).want(http.StatusForbidden, request, body)
		}
	}
	if _, err := r.as(r.node).open("GET /v1/status", ""); err == nil {
		t.Error("a node's certificate is let in")
	}
}
