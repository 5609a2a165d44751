package api

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/recovery"
	"github.com/vzcluster/vzcluster/pkg/master/internal/peers"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const storageSurveyPatience = 2 * time.Second

// surveyStorages asks a few nodes of each shared storage what is on it, and in full for ctids. One that none can read in time is left out.
func (s *Server) surveyStorages(ctx context.Context, ctids ...string) (all []recovery.Storage) {
	const asked = 3
	users := map[cluster.Storage][]cluster.Node{}
	for n := range s.store.View().Nodes().Where(func(n *cluster.Node) bool {
		return n.State == cluster.NodeOnline && n.Info.Features.Format >= cluster.Format6
	}) {
		for _, storage := range n.Info.Storage {
			users[storage] = append(users[storage], n)
		}
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for storage, nodes := range users {
		ctx, answered := context.WithTimeout(ctx, storageSurveyPatience)
		defer answered()
		for _, i := range rand.Perm(len(nodes))[:min(len(nodes), asked)] {
			wg.Go(func() {
				found, err := s.surveyStorage(ctx, nodes[i], &vzpb.SurveyStorageRequest{Storage: storage.Name, Ctids: ctids})
				mu.Lock()
				defer mu.Unlock()
				if err == nil && ctx.Err() == nil {
					all = append(all, recovery.NewStorage(storage, nodes[i].Name, found))
					answered()
				}
			})
		}
	}
	wg.Wait()
	slices.SortFunc(all, func(a, b recovery.Storage) int { return cmp.Compare(a.Name+a.ID, b.Name+b.ID) })
	return all
}

func (s *Server) surveyStorage(ctx context.Context, n cluster.Node, req *vzpb.SurveyStorageRequest) (found []cluster.StorageDirectory, err error) {
	conn, err := s.peers.Conns.Ready(ctx, peers.NodeAt(n))
	if err != nil {
		return nil, err
	}
	resp, err := vzpb.NewNodeClient(conn).SurveyStorage(ctx, req)
	if err == nil {
		err = record.Decode(resp.Json, &found)
	}
	return found, err
}

// fileFindings compares the records with the nodes' inventories and with the shared storages.
func (s *Server) fileFindings(ctx context.Context, st *store.State, seen session.Snapshot) []cluster.Finding {
	p := recovery.Planner{Seen: seen, Storages: s.surveyStorages(ctx)}
	if ctids := p.Unexplained(st); len(ctids) > 0 {
		p.Storages = s.surveyStorages(ctx, ctids[:min(len(ctids), 100)]...)
	}
	return p.Findings(st)
}
