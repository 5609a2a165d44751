package textfmt

import (
	"strings"
	"testing"
)

const (
	firstRevision = `vzcluster 1
overcommit 4
platform 1 arch=amd64
node n1 state=online platform=1
container 101 node=n1 fixed="is not running"
`
	latestRevision = `vzcluster 1
overcommit 4
defaults layout=image network=main
platform 1 arch=amd64 format=5 cpuset=0-3 no_image="no loop devices"
node n1 state=online platform=1 free.disk=3G no_tasks=true default_bridge=vzbr0 bridge=br9 bridge=vzbr0 unusable="br9=it is down" blocked="main=a=b drops"
container 101 node=n1 fixed="is not running" used.disk=1M parameter=iolimit image=true cpumask=2 tasks=true bridge=br9 default_bridge=true ipv6=br9 leaves=cold yields=true
`
)

// A released command line refuses keys that it does not know, and gets none.
func TestRevisions(t *testing.T) {
	s, err := Read(strings.NewReader(latestRevision))
	if err != nil {
		t.Fatal(err)
	}
	for revision, want := range []string{firstRevision, latestRevision} {
		var got strings.Builder
		if err := WriteRevision(&got, s, revision); err != nil || got.String() != want {
			t.Errorf("revision %d: %v\n%s", revision, err, &got)
		}
	}
	if _, err := Read(strings.NewReader(firstRevision + "container 102 leaves=warm\n")); err == nil || !strings.Contains(err.Error(), "line 6") {
		t.Errorf("an unknown departure: %v", err)
	}
}
