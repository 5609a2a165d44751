package record

import (
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Format is the format of the records.
func Format(st *store.State) int {
	meta, _ := st.Meta()
	return meta.Format
}

// RequireFormat refuses to write a feature that an older master, which still takes part, would drop.
func RequireFormat(st *store.State, format int, feature string) error {
	if have := st.FormatInForce(); have < format {
		return rpcerr.Refuse("%s: not all masters support this yet (store format %d is in force, %d is needed); upgrade all masters first", feature, have, format)
	}
	return nil
}

// RequireSpecFormat is RequireFormat for every parameter that spec sets.
func RequireSpecFormat(st *store.State, spec cluster.Spec) error {
	if st.FormatInForce() >= store.Format {
		return nil
	}
	if spec.Net.UsesDHCP() {
		if err := RequireFormat(st, cluster.Format5, "--"+cluster.FlagDHCP); err != nil {
			return err
		}
	}
	if spec.UsesIDRanges() {
		if err := RequireFormat(st, cluster.Format6, "--bind with idmap=RANGES"); err != nil {
			return err
		}
	}
	for _, p := range cluster.Params() {
		if !p.IsSet(&spec) {
			continue
		}
		if err := RequireFormat(st, p.Format, "--"+p.Flag); err != nil {
			return err
		}
	}
	return nil
}
