package verify

import (
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
)

const (
	// lateRenewal: masters and nodes renew their certificates when a third of their life is left. With less than this something keeps them from it.
	lateRenewal = identity.LeafLife / 6
	// lateRotation: an authority that ends sooner would cut the life of users' certificates short.
	lateRotation = identity.UserLife
)

// certificates are those of masters and nodes that end soon, though they renew themselves.
func certificates(s *Snapshot, f found) {
	tell := func(object string, c cluster.CertificateInfo, do, join string) {
		left := c.Expires.Sub(s.Now)
		switch {
		case c.Expires.IsZero() || left >= lateRenewal:
			return
		case left <= 0:
			f(cluster.Finding{Code: "certificate-ended", Object: object, Text: "its certificate expired on " + day(c.Expires) + ": its connections are refused", Do: join})
		default:
			f(cluster.Finding{Code: "certificate-ends", Object: object, Text: "its certificate expires on " + day(c.Expires) + ", and should have renewed itself by now", Do: do})
		}
	}
	for _, m := range s.Masters {
		if m.State != nil {
			tell("master "+m.ID, m.State.Certificate, "see its log: it says why it can't renew it",
				fmt.Sprintf("'vzctl-cluster master token --name %s' prints a token with which it can join again", m.ID))
		}
	}
	for _, n := range s.Nodes {
		do := "see its agent's log: it says why it can't renew it"
		if n.State == cluster.NodeOffline {
			do = "start its agent before that day: it renews it then; later it needs a new join token"
		}
		tell("node "+n.Name, n.Info.Certificate, do,
			fmt.Sprintf("'vzctl-cluster node token --name %s' prints a token with which it can join again; its containers keep running meanwhile", n.Name))
	}
}

// authorities are those that sign and end soon.
func authorities(s *Snapshot, f found) {
	for _, a := range s.Authorities {
		if a.Signs && a.Expires.Sub(s.Now) < lateRotation {
			f(cluster.Finding{Code: "authority-ends", Object: "authority " + a.ID, Text: "the authority that signs all certificates expires on " + day(a.Expires) + ", and the cluster then stops working",
				Do: "'vzctl-cluster ca rotate': all certificates are then renewed automatically"})
		}
	}
}

func day(t time.Time) string { return t.Format(time.DateOnly) }
