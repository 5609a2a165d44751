package web

import "testing"

// A clone over REST has what one by the command line has, whatever its spec leaves out.
func TestClonesAgree(t *testing.T) {
	script(t, t.TempDir(), nil, "bash", "-euxo", "pipefail", "-c", `
trap 'for name in original by-cli bare partial; do vzctl-cluster destroy --force $name || true; done' EXIT
url=$(vzctl-cluster master list -j | jq -r '.[0].state.url')
vzctl-cluster context export pki
vz() { curl -sS --fail-with-body --cacert pki/ca.pem --cert pki/cert.pem --key pki/key.pem "$url/v1/containers/$1" "${@:2}"; }
spec() { vz "$1" | jq -S '.spec | del(.hostname, .net.mac)'; }

vzctl-cluster create original --ostemplate busybox --cpus 0.1 --ram 64M --tag shop --volume data,mp=/data,size=64M --start
vzctl-cluster exec original -- sh -c 'echo kept >/data/file'
vzctl-cluster clone original by-cli
vz original/clone --json '{"clones": ["bare"]}'
vz original/clone --json '{"clones": ["partial"], "spec": {"template": "busybox"}}'
for name in bare partial; do
	diff <(spec by-cli) <(spec $name)
	vzctl-cluster start $name
	test "$(vzctl-cluster exec $name -- cat /data/file)" = kept
done`)
}

func TestCopyKeepsOnlyTheRoutersThatItReaches(t *testing.T) {
	script(t, t.TempDir(), nil, "bash", "-euxo", "pipefail", "-c", `
trap 'for name in original copy; do vzctl-cluster destroy --force $name || true; done; vzctl-cluster network delete other' EXIT
url=$(vzctl-cluster master list -j | jq -r '.[0].state.url')
vzctl-cluster context export pki
vz() { curl -sS --fail-with-body --cacert pki/ca.pem --cert pki/cert.pem --key pki/key.pem "$url/v1/containers/$1" "${@:2}"; }
has() { test "$(vz copy | jq -r '.spec.net | [.gateway // empty, .routes[]?] | join(" ")')" = "$*"; vzctl-cluster destroy --force copy; }
gateway=10.77.0.9 route=192.168.50.0/24,via=10.77.0.7

vzctl-cluster network create other --driver vxlan --subnet 10.61.0.0/24
vzctl-cluster create original --ostemplate busybox --ram 64M --ipadd 10.77.3.5/16 --gateway $gateway --route $route
vzctl-cluster clone original copy --network other 2>said; has
grep "does not get --gateway $gateway --route $route" said
vzctl-cluster clone original copy --network other --gateway $gateway; has $gateway
vzctl-cluster clone original copy --ipadd 10.77.3.6/16; has $gateway $route
vzctl-cluster clone original copy --ipadd 10.77.3.6; has $gateway $route
vz original/clone --json '{"clones": ["copy"], "spec": {"net": {"network": "other", "routes": ["'$route'"]}}}'; has $route
vzctl-cluster backup original -o backup
vzctl-cluster restore-backup backup --as copy --network other --ipadd auto 2>said; has
grep "does not get" said`)
}
