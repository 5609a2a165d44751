package pki

import (
	"maps"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Two counters for each master's name say whether it has a certificate that counts: its latest enrolment number, and the highest that was
// revoked. Tokens and revocations expire, but a master can renew its certificate for ever. Every store format has counters.
const (
	enrolledPrefix = "enrolled-master-"
	revokedPrefix  = "revoked-master-"
)

// KeepMaster notes that a master leaves the members with its certificate.
func KeepMaster(tx *store.Tx, name string) { tx.Raise(enrolledPrefix+name, tx.Next(enrolments)) }

// EnrolledMasters lists those who were given a master's certificate and have not been removed, whether or not they are members.
func EnrolledMasters(st *store.State) []string {
	latest := map[string]uint64{}
	for c := range st.Counters().Where(func(c *store.Counter) bool { return strings.HasPrefix(c.Name, enrolledPrefix) }) {
		latest[c.Name[len(enrolledPrefix):]] = c.Value
	}
	// A leader of an older release has left only the token.
	for t := range st.Tokens().Where(func(t *cluster.Token) bool { return t.Kind == string(identity.Master) && t.UsedBy != "" }) {
		latest[t.UsedBy] = max(latest[t.UsedBy], t.Enrolment)
	}
	maps.DeleteFunc(latest, func(name string, number uint64) bool {
		r, _ := st.Revocations().Get(cluster.RevocationID(string(identity.Master), name))
		return number <= max(r.Upto, counter(st, revokedPrefix+name))
	})
	return slices.Sorted(maps.Keys(latest))
}
