package cluster

import "time"

// APITokenKind says what an [APIToken] is good for.
type APITokenKind string

// The kinds of an API token.
const (
	TokenAPI     APITokenKind = "api"     // a program's bearer token
	TokenLogin   APITokenKind = "login"   // a login link: it can only be exchanged for a session, once
	TokenSession APITokenKind = "session" // a browser's cookie
)

// APIToken lets its bearer use the REST API as the user in whose record it is. Its secret is not stored. Since [Format4].
type APIToken struct {
	Hash    string       `json:"hash"` // SHA-256 of the secret, hex
	Kind    APITokenKind `json:"kind"`
	Name    string       `json:"name,omitempty"`
	Role    Role         `json:"role,omitempty"` // the most that it may do; empty: all that its user may
	Created time.Time    `json:"created"`
	Expires time.Time    `json:"expires"`
}

// ID is the beginning of the hash.
func (t APIToken) ID() string { return t.Hash[:min(len(t.Hash), 12)] }

// RoleFor is what the token may do for a user with the given role.
func (t APIToken) RoleFor(user Role) Role {
	if t.Role == "" || t.Role.Includes(user) {
		return user
	}
	return t.Role
}

// Info describes a token of u.
func (t APIToken) Info(u User) APITokenInfo {
	return APITokenInfo{ID: t.ID(), User: u.Name, Kind: t.Kind, Name: t.Name, Role: t.RoleFor(u.Role), Created: t.Created, Expires: t.Expires}
}

// APITokenInfo is an [APIToken] as it is listed.
type APITokenInfo struct {
	ID      string       `json:"id"`
	User    string       `json:"user"`
	Kind    APITokenKind `json:"kind"`
	Name    string       `json:"name,omitempty"`
	Role    Role         `json:"role"`
	Created time.Time    `json:"created"`
	Expires time.Time    `json:"expires"`
}
