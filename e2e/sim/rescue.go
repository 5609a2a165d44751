package sim

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// rescue gives the next commands that a container needs to run again.
func (w *World) rescue(ctid string) {
	c, known := w.records.View().Containers().Get(ctid)
	if !known {
		_ = w.answer(w.goingBack(ctid, func() error { return w.recreate(ctid) }))
		return
	}
	if c.Task.Open && !c.Recovering() {
		_ = w.told(send(w, api.CancelTask, &vzpb.TaskRequest{OpKey: w.client.key(), Name: ctid}))
	}
	if c.IsSuspended() && c.StartFailed() {
		_ = w.answer(w.client.order(ctid, true, api.StopContainer))
	}
	if err := w.client.order(ctid, false, api.StartContainer); err != nil || c.StartFailed() || c.Missing {
		_ = w.answer(err)
		_ = w.answer(w.goingBack(ctid, func() error { return w.takeAnyCopy(ctid) }))
	}
}

// goingBack gives a command by which a container may go on from older files.
func (w *World) goingBack(ctid string, command func() error) error {
	before := w.lineage.mayGoBack(ctid, true)
	err := command()
	if err != nil {
		w.lineage.mayGoBack(ctid, before)
	}
	return err
}

func (w *World) recreate(ctid string) error {
	_, refused := send(w, api.AdoptContainer, &vzpb.AdoptRequest{OpKey: w.client.key(), Name: ctid})
	if refused == nil {
		return nil
	}
	for _, b := range slices.Backward(w.vault.list()) {
		if b.CTID == ctid {
			_ = w.answer(refused)
			_, err := send(w, api.RestoreFromRepository, &vzpb.RestoreStoredRequest{OpKey: w.client.key(), Name: ctid, Repository: vaultName, Id: b.ID})
			return err
		}
	}
	return refused
}

// takeAnyCopy fails a container over to the first of its copies that the masters accept. The operator does not lie about the hosts.
func (w *World) takeAnyCopy(ctid string) error {
	var list cluster.ContainerCopies
	resp, err := send(w, api.ListCopies, &vzpb.ListCopiesRequest{Name: ctid})
	if err := cmp.Or(err, json.Unmarshal(resp.GetJson(), &list)); err != nil {
		return err
	}
	off := !slices.ContainsFunc(w.allMachines(), func(m *machine) bool {
		n, _ := w.records.View().Nodes().Get(m.name)
		return n.State != cluster.NodeOnline && !m.lost.Load()
	})
	for _, from := range list.Copies {
		if err = errors.New(from.Problem); from.Problem == "" {
			_, err = send(w, api.Failover, &vzpb.FailoverRequest{OpKey: w.client.key(), Name: ctid, From: from.ID, HostIsOff: off})
		}
		if err == nil {
			w.events.add("operator: %s goes on from %s", w.nameOf(ctid), from.ID)
			return nil
		}
		w.events.add("operator: not from %s: %v", from.ID, err)
	}
	return fmt.Errorf("%s goes on from none of its copies", w.nameOf(ctid))
}

func (w *World) removeNode(name string) error {
	_, err := send(w, api.RemoveNode, &vzpb.RemoveNodeRequest{OpKey: w.client.key(), Name: name, Force: true})
	return err
}

// down lists the containers of which a whole copy exists, and that do not run as their records say.
func (w *World) down() (ctids []string) {
	w.mu.Lock()
	all := sortedKeys(w.names)
	w.mu.Unlock()
	left := w.versions()
	for _, ctid := range all {
		c, _ := w.records.View().Containers().Get(ctid)
		exists := c.Spec.Storage != "" || slices.ContainsFunc(left, func(v version) bool { return v.ctid == ctid })
		free := c.State == cluster.ContainerRunning && c.Want == cluster.WantRunning && !c.Adopt && !c.Task.Open && c.Migration == ""
		if exists && !(free && slices.Equal(w.truth.where(ctid), []string{c.Node})) {
			ctids = append(ctids, ctid)
		}
	}
	return ctids
}

// wayOut requires that commands, and no lost host, get each container to run that has a copy, and the lost hosts out of the cluster.
func (w *World) wayOut() {
	const pause, tries = 20 * time.Second, 15
	var err error
	for range tries {
		if time.Sleep(pause); slices.ContainsFunc(w.allMachines(), (*machine).lacksDisk) {
			continue
		}
		err = nil
		for _, ctid := range w.down() {
			c, _ := w.records.View().Containers().Get(ctid)
			err = fmt.Errorf("%s has a whole copy, and is %s", w.nameOf(ctid), summary(c))
			w.rescue(ctid)
		}
		for _, m := range w.allMachines() {
			if _, member := w.records.View().Nodes().Get(m.name); member && m.lost.Load() {
				err = cmp.Or(err, w.removeNode(m.name), errors.New(m.name+" has just been removed"))
			}
		}
		if err == nil {
			w.checkSnapshots()
			return
		}
	}
	w.broken("no way out: %v", err)
}

// checkSnapshots requires the files of each snapshot that a running container lists.
func (w *World) checkSnapshots() {
	for c := range w.records.View().Containers().All() {
		for _, s := range c.Snapshots {
			if on := w.truth.where(c.CTID); len(on) > 0 {
				if _, err := os.Stat(filepath.Join(w.machine(on[0]).archives(c), cluster.RootFile(s.ID))); err != nil {
					w.broken("%s lists the snapshot %s, which %s does not have", w.nameOf(c.CTID), s.Name, on[0])
				}
			}
		}
	}
}
