package rest

import (
	"encoding/json"
	"encoding/pem"
	"errors"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// NewJoinToken is the only answer that has a join token's secret.
type NewJoinToken struct {
	cluster.Token
	Secret string `json:"token"`
}

var createJoinToken = handler{
	describe: jsonAnswer[NewJoinToken],
	serve: func(c *call) (any, error) {
		kind, _ := c.fields["kind"].(string)
		token := identity.NewToken(identity.Kind(kind))
		c.fields["id"], c.fields["hash"] = token.ID, identity.HashSecret(token.Secret())
		var resp vzpb.CreateTokenResponse
		var out NewJoinToken
		if err := c.invokeInto(&resp); err != nil {
			return nil, err
		}
		if err := json.Unmarshal(resp.Json, &out.Token); err != nil || len(resp.Pin) != len(identity.Pin{}) {
			return nil, errors.New("the leader's answer lacks the token or its authority")
		}
		out.Secret = token.For(identity.Pin(resp.Pin)).Reveal()
		return out, nil
	},
}

// Certified is what a user's context needs beside the private key.
type Certified struct {
	User        cluster.User `json:"user"`
	Certificate string       `json:"certificate"`
	CA          string       `json:"ca"`
	Masters     []string     `json:"masters"`
	ClusterID   string       `json:"cluster_id"`
}

// certify takes the certificate request as PEM.
var certify = handler{
	describe: jsonAnswer[Certified],
	serve: func(c *call) (any, error) {
		if text, ok := c.fields["csr"].(string); ok {
			block, _ := pem.Decode([]byte(text))
			if block == nil || !strings.HasSuffix(block.Type, "CERTIFICATE REQUEST") {
				return nil, invalidField("csr", "csr: not a certificate request in PEM; 'openssl req -new' makes one")
			}
			c.fields["csr"] = block.Bytes
		}
		var resp vzpb.UserResponse
		if err := c.invokeInto(&resp); err != nil {
			return nil, err
		}
		out := Certified{Certificate: resp.Certificates, CA: resp.Trust, Masters: resp.Masters, ClusterID: resp.ClusterId}
		if err := json.Unmarshal(resp.Json, &out.User); err != nil {
			return nil, err
		}
		return out, nil
	},
}
