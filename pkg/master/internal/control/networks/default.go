package networks

import (
	"cmp"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Default names the network of containers that are created without one.
func Default(st *store.State) string {
	setting, _ := st.Settings().Get(cluster.SettingNewContainers)
	return cmp.Or(setting.Network, cluster.DefaultNetwork)
}

// SetDefault changes [Default]. The caller holds the allocator's lock, so the network is not removed meanwhile.
func SetDefault(tx *store.Tx, name string, now time.Time) error {
	if err := record.RequireFormat(tx.State(), cluster.Format5, "a network for new containers"); err != nil {
		return err
	}
	if name == cluster.DefaultNetwork {
		name = ""
	} else if _, err := get(tx, name); err != nil {
		return err
	}
	tx.Settings().Put(cluster.Setting{Name: cluster.SettingNewContainers, Network: name, Changed: now})
	return nil
}
