package standby

import (
	"cmp"
	"errors"
	"os"
	"time"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Rounds send only what has changed at the owner, so they would never repair what another program on this host does to a replica.

// watch lasts until the session ends, or a migration or a failover takes the trees.
func (r *replica) watch() {
	if r.state == nil || r.lent != nil || r.copies.Borrows(r.ctid) {
		return
	}
	dirs := []string{r.dir()}
	ids, err := names(r.dir("trees"))
	for _, id := range ids {
		dirs = append(dirs, r.tree(id)) // an image's is elsewhere
	}
	if err == nil {
		err = r.sentry.Watch(r.ctid, func() { r.alarm(r.ctid) }, dirs...)
	}
	if err != nil {
		r.log.Warn("changes to a replica on this host are found only by the owner's next connection", "ctid", r.ctid, "err", err)
	}
}

func (s *Store) alarm(ctid string) {
	if !s.sentry.Alarmed(ctid) {
		return
	}
	r := s.acquire(ctid)
	defer r.release()
	if s.sentry.Alarmed(ctid) {
		r.endSession()
	}
}

// unwatch notes a change as damage, which the next commit ends: the owner's next connection compares all files. The replica loses its age, so
// that not even masters that know nothing of damage start it on their own.
func (r *replica) unwatch() {
	change := r.sentry.Release(r.ctid)
	if r.state != nil && r.state.Damage == "" {
		change = cmp.Or(change, r.checkImages(r.state.Trees))
	}
	if change == nil || r.state == nil {
		return
	}
	st := *r.state // with its undo logs
	if st.Complete && st.Damage == "" {
		st.Damage = "on its node " + change.Error()
		if !st.Instant.Wall.IsZero() {
			st.Damage += "; its last round was at " + st.Instant.Wall.UTC().Format(time.RFC3339)
		}
		st.Instant = instant{}
	}
	err := errors.Join(os.RemoveAll(r.hashDir(r.ctid)), sys.WriteJSON(r.stateFile(), st))
	r.log.Error("a replica was changed on this host", "ctid", r.ctid, "change", change, "err", err)
	r.set(&st, err)
}
