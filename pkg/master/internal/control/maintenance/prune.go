package maintenance

import (
	"cmp"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// keepJobs is how many plans and ended jobs of each record kind are kept, besides those that a restore needs.
const keepJobs = 100

// prune deletes a few of the oldest records. It runs whenever a job is added.
func prune(tx *store.Tx) {
	st, needed := tx.State(), map[string]bool{}
	for n := range st.Nodes().Where(func(n *cluster.Node) bool { return n.Maintenance.State != "" }) {
		for _, id := range append(n.Maintenance.Evacuations, n.Maintenance.Job) {
			needed[id] = true
		}
	}
	var jobs, rollings []string
	for job := range st.Maintenance().Where(func(j *cluster.Maintenance) bool { return !running(j) && !needed[j.ID] }) {
		jobs = append(jobs, job.ID)
	}
	for r := range st.Rollings().Where(func(r *cluster.Rolling) bool { return !r.State.Open() }) {
		rollings = append(rollings, r.ID)
	}
	for _, id := range surplus(jobs) {
		tx.Maintenance().Delete(id)
	}
	for _, id := range surplus(rollings) {
		tx.Rollings().Delete(id)
	}
}

func surplus(ids []string) []string {
	const atOnce = 4
	slices.SortFunc(ids, byNumber)
	return ids[:min(max(len(ids)-keepJobs, 0), atOnce)]
}

func byNumber(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }
