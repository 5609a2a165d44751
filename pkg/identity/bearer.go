package identity

import (
	"crypto/rand"
	"encoding/hex"
	"regexp"
	"strings"
)

// Bearer is an API token as its holder has it. The masters store only [Bearer.Hash], in the user's record.
type Bearer struct {
	User   string
	secret string
}

const (
	bearerVersion = "vzt1"
	// tokenSerial begins the Serial of a peer who has shown a token. A certificate's serial is hex, so it never does.
	tokenSerial = "token-"
)

var bearerRE = regexp.MustCompile(`^` + bearerVersion + `\.([a-z0-9-]{1,63})\.([0-9a-f]{64})$`)

// NewBearer makes a token for a user.
func NewBearer(user string) Bearer {
	var b [32]byte
	_, _ = rand.Read(b[:]) // never fails
	return Bearer{user, hex.EncodeToString(b[:])}
}

// ParseBearer is the reverse of [Bearer.Reveal].
func ParseBearer(s string) (b Bearer, ok bool) {
	m := bearerRE.FindStringSubmatch(strings.TrimSpace(s))
	if m == nil {
		return b, false
	}
	return Bearer{m[1], m[2]}, true
}

// Reveal returns the token with its secret.
func (b Bearer) Reveal() string { return bearerVersion + "." + b.User + "." + b.secret }

// String leaves the secret out.
func (b Bearer) String() string { return "API token of user " + b.User }

// Hash is what proves the secret.
func (b Bearer) Hash() string { return HashSecret(b.secret) }

// Peer is who the holder claims to be. Only the user's record tells whether that is true.
func (b Bearer) Peer() Peer { return Peer{Kind: User, Name: b.User, Serial: tokenSerial + b.Hash()} }

// TokenHash is the hash of the API token that the peer has shown; empty: it has shown a certificate.
func (p Peer) TokenHash() string {
	if hash, ok := strings.CutPrefix(p.Serial, tokenSerial); ok {
		return hash
	}
	return ""
}
