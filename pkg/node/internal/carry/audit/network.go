package audit

import (
	"cmp"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/firewall"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/kernelvars"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/netstate"
)

// readNetwork reads the network namespace, and the sysctls of the others that [reader.readNamespace] does not know.
func readNetwork(g *carry.Guest) (Facts, error) {
	r := &reader{facts: Facts{}}
	record := func(subject, field, value string) { r.subject(subject).set(field, squeeze(value)) }
	changed, err := kernelvars.Changed(g)
	for name, value := range changed {
		record("sysctl "+name, "value", value)
	}
	return r.facts, cmp.Or(err, netstate.Describe(g, record), firewall.Describe(g, record))
}

// ofOneKernel does not hold for the attributes of an object that the target lacks, since those are there only if they were set.
func ofOneKernel(d difference) bool {
	return d.was == absent || d.is == absent && !strings.HasPrefix(d.field, "object/")
}

func expiring(d difference) bool { return d.was == absent || d.was == firewall.Expiring }

func newLinkLocal(d difference) bool {
	return d.source == nil && strings.HasPrefix(d.subject, "address fe80:")
}
