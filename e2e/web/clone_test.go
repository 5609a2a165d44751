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
