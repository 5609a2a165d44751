package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Role says what a user may do. Each role may do everything that the ones before it may.
type Role string

// The roles.
const (
	RoleViewer   Role = "viewer"   // look
	RoleOperator Role = "operator" // run, change and move containers
	RoleAdmin    Role = "admin"    // everything: also users, masters, nodes, and containers that are root on their host
)

// Roles are all roles, the least first.
func Roles() []Role { return []Role{RoleViewer, RoleOperator, RoleAdmin} }

// Includes tells whether r may do what least may. A role that this binary does not know may do nothing.
func (r Role) Includes(least Role) bool {
	have, want := slices.Index(Roles(), r), slices.Index(Roles(), least)
	return have >= 0 && want >= 0 && have >= want
}

// ParseRole checks a role as given by an operator.
func ParseRole(s string) (Role, error) {
	if !slices.Contains(Roles(), Role(s)) {
		var names []string
		for _, r := range Roles() {
			names = append(names, string(r))
		}
		return "", &InvalidError{"role", s, "no such role", "use one of " + strings.Join(names, ", ")}
	}
	return Role(s), nil
}

// User is the record of one person or program that uses the API. Its certificate says who he is, this record says what he may do: a
// change counts at the next call.
type User struct {
	Name string `json:"name"`
	Role Role   `json:"role"`
	// Certificates are those that count: a name that was removed and given again does not bring old certificates back to life.
	Certificates []UserCertificate `json:"certificates"`
	Created      time.Time         `json:"created"`
	CreatedBy    string            `json:"created_by,omitempty"` // kind and name, as in "user admin"
	Changed      time.Time         `json:"changed"`
	// Tokens are stored from [Format4] on.
	Tokens []APIToken `json:"tokens,omitempty"`
}

// UserCertificate is one certificate of a user.
type UserCertificate struct {
	Serial  string    `json:"serial"` // hex, as in identity.Peer
	Expires time.Time `json:"expires"`
	PEM     string    `json:"pem,omitempty"` // the chain, for a client that lost the answer
}

// MaxUserCertificates is how many certificates of one user count at the same time: the newest ones.
const MaxUserCertificates = 3

// Has tells whether the certificate with a serial is one of the user's.
func (u User) Has(serial string) bool {
	return serial != "" && slices.ContainsFunc(u.Certificates, func(c UserCertificate) bool { return c.Serial == serial })
}

// WithCertificate returns the user with one more certificate; those that are over, and the oldest of too many, are left out.
func (u User) WithCertificate(c UserCertificate, now time.Time) User {
	u.Certificates = slices.DeleteFunc(slices.Clone(u.Certificates), func(c UserCertificate) bool { return now.After(c.Expires) })
	u.Certificates = append(u.Certificates, c)
	if over := len(u.Certificates) - MaxUserCertificates; over > 0 {
		u.Certificates = u.Certificates[over:]
	}
	return u
}

// ValidateUserName checks the name of a user.
func ValidateUserName(name string) error {
	if !nameRE().MatchString(name) {
		return &InvalidError{"user", name, "not a user name", nameRule}
	}
	return nil
}

// String is for messages.
func (u User) String() string { return fmt.Sprintf("user %s (%s)", u.Name, u.Role) }
