package rest_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
)

func TestLoginLinkWorksOnce(t *testing.T) {
	r := newRig(t)
	nobody := r.as(nil)
	link := nobody.bearer(r.admin().token(`{"login": true, "role": "operator"}`))
	link.want(401, "GET /v1/status", "")
	var cookie atomic.Pointer[http.Cookie]
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			if resp, _ := link.do("POST /v1/session", ""); resp.StatusCode == 200 && !cookie.CompareAndSwap(nil, resp.Cookies()[0]) {
				t.Error("the link worked twice")
			}
		})
	}
	wg.Wait()
	c := cookie.Load()
	if c == nil || !c.HttpOnly || !c.Secure || c.SameSite != http.SameSiteStrictMode {
		t.Fatalf("cookie %v", c)
	}
	browser := nobody.with("Cookie", c.Name+"="+c.Value, "Sec-Fetch-Site", "same-origin")
	if who := browser.want(200, "GET /v1/session", ""); who["user"] != "admin" || who["role"] != "operator" {
		t.Errorf("logged in as %v", who)
	}
	browser.want(401, "POST /v1/session", "") // a session cannot prolong itself
	browser.want(200, "DELETE /v1/session", "")
	browser.want(401, "GET /v1/session", "")
}

func TestLivesOfALogin(t *testing.T) {
	r := newRig(t)
	lives := func(name string) {
		var list struct {
			Items []struct{ Created, Expires time.Time }
		}
		_, body := r.admin().do("GET /v1/tokens", "")
		raw, _ := json.Marshal(body)
		if err := json.Unmarshal(raw, &list); err != nil || len(list.Items) != 1 {
			t.Fatalf("%s: %v", raw, err)
		}
		limittest.Measured(t, name, list.Items[0].Expires.Sub(list.Items[0].Created))
	}
	link := r.as(nil).bearer(r.admin().token(`{"login": true}`))
	lives("life of a login link")
	link.want(200, "POST /v1/session", "")
	lives("life of a browser's session")
}

func TestTokenFollowsItsUser(t *testing.T) {
	r := newRig(t)
	admin, operator := r.admin(), r.as(r.users[cluster.RoleOperator])
	operator.want(403, "POST /v1/tokens", `{"user": "admin"}`)
	operator.want(409, "POST /v1/tokens", `{"role": "admin"}`)
	operator.want(400, "POST /v1/tokens", `{"ttl_ns": -1}`)
	operator.want(403, "GET /v1/tokens?all=true", "")
	bot := r.as(nil).bearer(operator.token(""))
	bot.want(403, "DELETE /v1/tokens/"+operator.want(200, "POST /v1/tokens", "")["id"].(string), "")
	operator.want(403, "DELETE /v1/tokens/"+admin.want(200, "POST /v1/tokens", "")["id"].(string), "")

	admin.want(200, "PATCH /v1/users/operator", `{"role": "viewer"}`)
	bot.want(403, "POST /v1/containers/none/stop", "")
	events := must(bot.open("GET /v1/events", ""))
	defer events.Body.Close()
	admin.want(200, "DELETE /v1/users/operator", "")
	bot.want(401, "GET /v1/status", "")
	if rest := string(must(io.ReadAll(events.Body))); !strings.Contains(rest, "event: error\n") || !strings.Contains(rest, "UNAUTHENTICATED") {
		t.Errorf("the open stream ended with %q", rest)
	}
}

func TestTokensAreBounded(t *testing.T) {
	admin := newRig(t).admin()
	for range 32 {
		admin.token("")
		admin.token(`{"login": true}`)
	}
	admin.want(409, "POST /v1/tokens", "")
	admin.token(`{"login": true}`) // takes the place of the oldest
	if n := len(admin.want(200, "GET /v1/tokens", "")["items"].([]any)); n != 64 {
		t.Errorf("%d tokens", n)
	}
}

func TestAuditAndIdempotency(t *testing.T) {
	r := newRig(t)
	admin, nobody := r.admin(), r.as(nil)
	secret := admin.token("")
	bot := nobody.bearer(secret)
	keyed := bot.with("Idempotency-Key", "k1")
	keyed.want(200, "PATCH /v1/rebalance", `{"settings": {"budget": 5, "threshold": 70}}`)
	admin.want(200, "PATCH /v1/rebalance", `{"settings": {"budget": 6}}`)
	again := keyed.want(200, "PATCH /v1/rebalance", `{"settings":{"threshold":70,"budget":5}}`)["settings"].(object)
	if again["budget"] != 6.0 || again["threshold"] != 70.0 || again["mode"] != "advise" {
		t.Errorf("after the repetition: %v", again)
	}
	keyed.want(409, "PATCH /v1/rebalance", `{"settings": {"budget": 7}}`)
	if op := bot.want(200, "GET /v1/operations/k1", ""); op["by"] != "user admin" {
		t.Errorf("operation %v", op)
	}
	nobody.bearer(admin.token(`{"user": "viewer"}`)).want(403, "POST /v1/nodes/n1/cordon", "")
	nobody.bearer(identity.NewBearer("stranger").Reveal()).want(401, "POST /v1/nodes/n1/cordon", "")

	log := ""
	for _, rec := range admin.want(200, "GET /v1/audit", "")["records"].([]any) {
		rec := rec.(object)
		log += fmt.Sprintln(rec["event"], rec["method"], rec["caller"], rec["serial"], rec["params"])
	}
	token, _ := identity.ParseBearer(secret)
	for _, want := range []string{"begin SetRebalance user admin token-" + token.Hash(), "denied CordonNode user viewer token-"} {
		if !strings.Contains(log, want) {
			t.Errorf("%q is not in the audit log:\n%s", want, log)
		}
	}
	if strings.Contains(log, "stranger") || strings.Contains(log, secret[len(secret)-20:]) {
		t.Errorf("the audit log has a made-up name or a secret:\n%s", log)
	}
}
