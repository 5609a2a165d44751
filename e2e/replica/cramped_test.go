package replica

import "testing"

func TestRoundThatDoesNotFitInPlace(t *testing.T) {
	g := create(t, small+"--layout image --volume v,mp=/v,size=64M,layout=image --replica n2 --replica-interval 1s")
	g.sh("yes >/v/shrinks || true")
	g.replicated()
	const list = "find /vz -xdev -name '*.img' -size +100M"
	root := g.onHost("n2", list)
	g.inOneRound("truncate -s 36000000 /v/shrinks; sync; yes n | head -c 12000000 >/v/grows")
	g.sameFiles()
	if now := g.onHost("n2", list); now != root || now == "" {
		t.Errorf("the root's image was %q, and is %q", root, now)
	}
}
