package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/store/raftlog"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// resyncTimeout is how long each call looks for another master that answers.
const resyncTimeout = 30 * time.Second

// resyncOptions are the command line of resync.
type resyncOptions struct {
	id, dataDir, identityDir string
	masters                  []string
}

func resyncCommand() *cobra.Command {
	var o resyncOptions
	c := &cobra.Command{
		Use:   "resync --data-dir DIR [--id NAME] [--masters HOST:PORT,...]",
		Short: "Resynchronize a master whose data is damaged from the others",
		Long: "Resynchronizes a master that does not run because its data is damaged or it is in quarantine: the others remove\n" +
			"it, its data is moved aside within --data-dir (nothing is deleted), and they add it again without a vote. Then start it\n" +
			"normally: it fetches everything and votes again. The others need a quorum without it. Run it again if it was interrupted.",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			text, err := o.run(c.Context())
			if err != nil {
				return err
			}
			fmt.Fprintln(c.OutOrStdout(), text)
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&o.id, "id", "", "name of this master (default: the one that --data-dir belongs to)")
	f.StringVar(&o.dataDir, "data-dir", "/var/lib/vzmaster", "directory of the log and its snapshots")
	f.StringVar(&o.identityDir, "identity-dir", defaultIdentityDir, "directory of this host's key and certificate")
	f.StringSliceVar(&o.masters, "masters", nil, "API addresses of the other masters (default: those that --data-dir knows)")
	return c
}

// run does it and returns what to tell the operator.
func (o *resyncOptions) run(ctx context.Context) (string, error) {
	who, err := raftlog.ReadOwner(o.dataDir)
	if err != nil {
		return "", err
	}
	if o.id == "" {
		o.id = who.ID
	}
	if len(o.masters) == 0 {
		o.masters = who.Peers
	}
	switch {
	case o.id == "" || (who.ID != "" && who.ID != o.id):
		return "", fmt.Errorf("%s belongs to the master %q: give that as --id", o.dataDir, who.ID)
	case len(o.masters) == 0:
		return "", fmt.Errorf("%s does not know the other masters: give their API addresses as --masters", o.dataDir)
	}
	id, err := identity.Open(o.identityDir)
	if err != nil {
		return "", fmt.Errorf("nothing was changed in %s: this master's identity: %w", o.dataDir, err)
	}
	others := connect(id, o.masters, resyncTimeout)
	defer others.Close()
	release, err := raftlog.Claim(o.dataDir)
	if err != nil {
		return "", fmt.Errorf("the master must not run meanwhile: %w", err)
	}
	var now cluster.Status
	self, err := o.remove(ctx, others, who.Self)
	if err == nil {
		if now, err = others.Status(ctx); err == nil && now.Term == 0 {
			err = errors.New("there is no leader")
		}
	}
	if err := errors.Join(err, release()); err != nil {
		return "", fmt.Errorf("nothing was changed in %s: %w", o.dataDir, err)
	}
	// From here on a run that is interrupted can be run again.
	aside, err := raftlog.Empty(o.dataDir, o.id, now.Term)
	if err != nil {
		return "", err
	}
	// It is idempotent and has no operation key, so it is repeated as a query is.
	_, err = client.Query(ctx, others, vzpb.ClusterClient.AddMaster, &vzpb.AddMasterRequest{Id: self.ID, RaftAddr: self.RaftAddr, ApiAddr: self.APIAddr})
	if err != nil {
		return "", fmt.Errorf("the old data is in %s, but the others did not add %s again: %w; start it with --join, or run this again", aside, o.id, err)
	}
	if err := raftlog.Settled(o.dataDir); err != nil {
		return "", err
	}
	return fmt.Sprintf("master %s may start again: it will fetch everything from the others; its old data is in %s, remove that when it is no longer wanted", o.id, aside), nil
}

// remove has the others forget this master and returns its record; known is what an earlier run has found.
func (o *resyncOptions) remove(ctx context.Context, others *client.Client, known cluster.Master) (cluster.Master, error) {
	infos, err := client.QueryRecord[[]cluster.MasterInfo](ctx, others, vzpb.ClusterClient.ListMasters, &vzpb.ListMastersRequest{})
	if err != nil {
		return known, err
	}
	for _, info := range infos {
		if info.ID != o.id || info.NotJoined {
			continue
		}
		if info.State != nil {
			return known, fmt.Errorf("master %s runs and answers at %s: stop it first", o.id, info.APIAddr)
		}
		if err := (raftlog.Owner{ID: o.id, Peers: o.masters, Self: info.Master}).Note(o.dataDir); err != nil {
			return known, err
		}
		_, err := client.Submit(ctx, others, vzpb.ClusterClient.RemoveMaster,
			&vzpb.RemoveMasterRequest{OpKey: "resync-" + rand.Text(), Ids: []string{o.id}, Force: true, KeepIdentity: true})
		return info.Master, err
	}
	if known.ID == "" {
		return known, fmt.Errorf("the cluster has no master %q: 'vzctl-cluster master list' shows them", o.id)
	}
	return known, nil
}
