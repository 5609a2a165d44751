// Package share divides a master's places for long calls among users, so that no user and no lower role can take all.
package share

import (
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Places are counted by user, however many credentials one has. Viewers together get half, and the last quarter is for admins.
type Places struct {
	What        string // in the plural
	Total, Each int

	mu     sync.Mutex
	taken  int
	byUser map[string]int
	byRole map[cluster.Role]int
}

// Take takes a place until release is called. A caller without a role is the cluster itself, and is bound only by the total.
func (p *Places) Take(user string, role cluster.Role) (release func(), err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	viewers, operators := p.byRole[cluster.RoleViewer], p.byRole[cluster.RoleOperator]
	switch {
	case role != "" && p.byUser[user] >= p.Each:
		return nil, p.full("user "+user+" has", p.Each)
	case role == cluster.RoleViewer && viewers >= p.Total/2:
		return nil, p.full("viewers have", p.Total/2)
	case (role == cluster.RoleViewer || role == cluster.RoleOperator) && viewers+operators >= p.Total*3/4:
		return nil, p.full("viewers and operators have", p.Total*3/4)
	case p.taken >= p.Total:
		return nil, p.full("there are", p.Total)
	}
	if p.byUser == nil {
		p.byUser, p.byRole = map[string]int{}, map[cluster.Role]int{}
	}
	p.count(user, role, 1)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.count(user, role, -1)
	}, nil
}

func (p *Places) count(user string, role cluster.Role, n int) {
	p.taken += n
	p.byRole[role] += n
	if p.byUser[user] += n; p.byUser[user] == 0 {
		delete(p.byUser, user)
	}
}

func (p *Places) full(who string, n int) error {
	return status.Errorf(codes.ResourceExhausted, "too many open %s: %s %d on this master, which is the limit; close one, or try again later", p.What, who, n)
}
