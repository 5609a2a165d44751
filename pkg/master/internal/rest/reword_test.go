package rest

import (
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/frontend/importer"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestAdviceIsJSON(t *testing.T) {
	for text, want := range map[string]string{
		"give --netif eth1,network=back,ip=10.5.0.8/24,ip=fd00::9/64, or only": `{"name":"eth1","network":"back","addresses":["10.5.0.8/24","fd00::9/64"]}, or only`,
		"give --netif eth2,network=back,ip=auto for an address":                `{"name":"eth2","network":"back","addresses":["auto"]} for an address`,
		"give --ipadd 10.5.0.8/24 --ipadd fd00::9/64 --ipadd dhcp, or only":    "give `spec.net.addresses` " + `["10.5.0.8/24","fd00::9/64","dhcp"], or only`,
		"give --ipadd 10.5.0.8. Nothing":                                       `["10.5.0.8"]. Nothing`,
		"with --ipadd or --netif. Nothing":                                     "with --ipadd or --netif. Nothing",
	} {
		if got := addressesAsJSON(text); !strings.HasSuffix(got, want) {
			t.Errorf("%s: %s", text, got)
		}
	}
	spec := cluster.Spec{Privileged: true, Binds: []cluster.Bind{{Source: "/a --as", MountPoint: "/m"}}}
	if p := new(call).explain(importer.RequireGrants(spec, spec, nil)); !strings.HasSuffix(p.Detail, "give `grant`: "+`["privileged","bind=/a --as:/m"]`) {
		t.Error(p.Detail)
	}
}
