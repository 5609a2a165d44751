package master

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// GetBackupSpec implements the Node service, for an agent with one backup.
func (a *agent) GetBackupSpec(context.Context, *vzpb.NodeBackupRequest) (*vzpb.BackupSpecResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	body, err := json.Marshal(a.stored[0].Spec)
	return &vzpb.BackupSpecResponse{SpecJson: body}, err
}

// storeBackup gives the repository one backup, of container 900.
func (w backupWorld) storeBackup(body []byte) {
	b := cluster.StoredBackup{BackupRef: cluster.BackupRef{ID: "aaaaaaaa", CTID: "900", Taken: time.Now()}, Spec: new(decodeJSON[cluster.Spec](w.t, body))}
	for _, a := range w.agents {
		a.do(func() { a.stored = []cluster.StoredBackup{b} })
	}
}

func TestRestoreFromRepositoryNeedsGrants(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		access := func(source string) []byte {
			return spec(func(s *cluster.Spec) {
				s.Privileged, s.Binds, s.Devices = true, []cluster.Bind{{Source: source, MountPoint: "/mnt"}}, []string{"/dev/kvm"}
			})
		}
		w.storeBackup(access("/nas"))
		const all = "privileged bind=/nas:/mnt device=/dev/kvm"
		for _, c := range []struct {
			spec          []byte
			grant, wanted string
		}{
			{nil, "", all},
			{access("/nas"), "", all},
			{spec(func(s *cluster.Spec) { s.Binds = []cluster.Bind{{Source: "/nas", MountPoint: "/mnt", ReadOnly: true}} }), "", "bind=/nas:/mnt:ro"},
			{access("/own"), "device=/dev/kvm", "privileged"},
			{nil, "privileged bind=/nas:/mnt:ro device=/dev/kvm", "bind=/nas:/mnt"},
		} {
			_, err := w.c.RestoreFromRepository(w.ctx, &vzpb.RestoreStoredRequest{OpKey: w.opKey(), Repository: "r", Name: "900", SpecJson: c.spec,
				RequireGrants: true, Grant: strings.Fields(c.grant)})
			if d := diag.Of(err); d.Code != cluster.CodeNotGranted || strings.ReplaceAll(d.Value, "\n", " ") != c.wanted {
				t.Errorf("%s with %q: %v", c.spec, c.grant, err)
			}
		}
		w.must(w.c.RestoreFromRepository(w.ctx, &vzpb.RestoreStoredRequest{OpKey: w.opKey(), Repository: "r", Name: "900", RequireGrants: true, Grant: strings.Fields(all)}))
		w.must(w.c.RestoreFromRepository(w.ctx, &vzpb.RestoreStoredRequest{OpKey: w.opKey(), Repository: "r", Name: "900", As: "by-older-client"}))
	})
}

func TestOlderClientRestoresNoBindWithoutItsMap(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		mapped := func(ranges string) []byte {
			return spec(func(s *cluster.Spec) {
				s.Binds = []cluster.Bind{{Source: "/nas", MountPoint: "/mnt", IDRanges: ranges}}
			})
		}
		w.storeBackup(mapped("100000"))
		_, err := w.c.RestoreFromRepository(w.ctx, &vzpb.RestoreStoredRequest{OpKey: w.opKey(), Repository: "r", Name: "900", SpecJson: mapped("")})
		w.refusedFor("this client does not know the idmap of /nas", err)
	})
}
