package member

import (
	"fmt"
	"testing"

	"github.com/hashicorp/memberlist"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimitOfMembers(t *testing.T) {
	limittest.Try(t, "members that gossip tracks", func(t *testing.T, n int64) error {
		tab := &table{members: map[string]entry{}}
		raw, err := meta{API: "10.0.0.1:7710", Version: "v1"}.encode()
		for i := int64(0); i < n && err == nil; i++ {
			node := &memberlist.Node{Name: fmt.Sprintf("x%d.node", i), Meta: raw}
			if err = tab.NotifyAlive(node); err == nil {
				tab.NotifyJoin(node)
			}
		}
		return err
	})
}
