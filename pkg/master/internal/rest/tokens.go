package rest

import (
	"cmp"
	"net/http"
	"net/url"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
)

// NewToken is the only answer that has a token's secret.
type NewToken struct {
	cluster.APITokenInfo
	Token string `json:"token"`
}

var createToken = handler{
	describe: jsonAnswer[NewToken],
	serve: func(c *call) (any, error) {
		out, token, err := c.mint()
		if err != nil {
			return nil, err
		}
		out["token"] = token.Reveal()
		return out, nil
	},
}

// login takes the code of a login link as the bearer token. The session's secret goes into a cookie that scripts cannot read.
var login = handler{serve: func(c *call) (any, error) {
	out, token, err := c.mint()
	if err != nil {
		return nil, err
	}
	c.setCookie(token.Reveal(), 0)
	return out, nil
}}

var logout = handler{serve: func(c *call) (any, error) {
	out, err := c.invoke()
	if err != nil {
		return nil, err
	}
	c.setCookie("", -1)
	return out, nil
}}

// mint calls the route's method with the hash of a new token.
func (c *call) mint() (out object, token identity.Bearer, err error) {
	user, _ := c.fields["user"].(string)
	token = identity.NewBearer(cmp.Or(user, c.peer.Name))
	c.fields["hash"] = token.Hash()
	out, err = c.invoke()
	return out, token, err
}

func (c *call) setCookie(value string, maxAge int) {
	http.SetCookie(c.ResponseWriter, &http.Cookie{Name: cookieName(c.req), Value: value, Path: "/", MaxAge: maxAge,
		Secure: true, HttpOnly: true, SameSite: http.SameSiteStrictMode})
}

// cookieName has the port in it: cookies are kept by host, and clusters behind tunnels share one.
func cookieName(req *http.Request) string {
	return "__Host-vzcluster-" + cmp.Or((&url.URL{Host: req.Host}).Port(), "443")
}
