package share

import (
	"fmt"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// A byte takes a place for one of six users, or releases the oldest.
func FuzzPlaces(f *testing.F) {
	f.Add([]byte{0, 0, 0, 0, 3, 3, 3, 1, 1, 4, 2, 2, 5, 6, 0, 6, 6, 5})
	f.Fuzz(func(t *testing.T, steps []byte) {
		p := &Places{Total: 8, Each: 3}
		type held struct {
			user    int
			release func()
		}
		var all []held
		roles := []cluster.Role{cluster.RoleViewer, cluster.RoleOperator, cluster.RoleAdmin}
		for _, step := range steps {
			user := int(step % 7)
			if user == 6 {
				if len(all) > 0 {
					all[0].release()
					all = all[1:]
				}
				continue
			}
			own, byRole := 0, [3]int{}
			for _, h := range all {
				if byRole[h.user%3]++; h.user == user {
					own++
				}
			}
			want := own < 3 && len(all) < 8 && (user%3 == 2 || byRole[0]+byRole[1] < 6) && (user%3 != 0 || byRole[0] < 4)
			release, err := p.Take(fmt.Sprint(user), roles[user%3])
			if want != (err == nil) {
				t.Fatalf("user %d with %d places, by role %v: %v", user, own, byRole, err)
			}
			if want {
				all = append(all, held{user, release})
			}
		}
	})
}
