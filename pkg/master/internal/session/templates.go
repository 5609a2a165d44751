package session

import (
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// templateReplicas is how many nodes keep every template, so that none is lost with a node. The others fetch on demand.
const templateReplicas = 3

// templateWants lists every template. One that the node should fetch comes with the nodes that have it.
func templateWants(st *store.State, node string, seen Snapshot) []*vzpb.TemplateWant {
	missing := missingTemplates(st, node, seen.Nodes[node])
	var out []*vzpb.TemplateWant
	for t := range st.Templates().All() {
		w := &vzpb.TemplateWant{Name: t.Name, Digest: t.Digest, Size: t.Size}
		if missing[t.Digest] {
			w.Peers = holders(st, t.Digest, seen)
		}
		out = append(out, w)
	}
	return out
}

// missingTemplates returns the digests that a node needs and has not reported.
func missingTemplates(st *store.State, node string, r *Report) map[string]bool {
	missing := map[string]bool{}
	for t := range st.Templates().All() {
		if r == nil || !r.Templates[t.Digest] {
			missing[t.Digest] = true
		}
	}
	if len(missing) == 0 || isReplica(st, node) {
		return missing
	}
	needed := map[string]bool{}
	for c := range st.ContainersOn(node) {
		if digest := c.Awaits().Digest; missing[digest] {
			needed[digest] = true
		}
	}
	return needed
}

// isReplica tells whether a node is among the first online ones by name.
func isReplica(st *store.State, node string) bool {
	before := 0
	for n := range st.Nodes().All() {
		if n.Name == node || before == templateReplicas {
			break
		}
		if n.State == cluster.NodeOnline {
			before++
		}
	}
	return before < templateReplicas
}

// holders lists the addresses of the online nodes that have a template.
func holders(st *store.State, digest string, seen Snapshot) []string {
	var addrs []string
	for n := range st.Nodes().All() {
		if r := seen.Nodes[n.Name]; n.State == cluster.NodeOnline && r != nil && r.Templates[digest] {
			addrs = append(addrs, n.Info.Address)
		}
	}
	slices.Sort(addrs)
	return addrs
}
