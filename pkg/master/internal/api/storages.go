package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/recovery"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const (
	storageSurveyPatience = 2 * time.Second
	storageSurveyNodes    = 3
	mostUnexplained       = 100
)

// surveyStorages returns what is on each shared storage, and in full for ctids. One that no node reads in time is left out.
func (s *Server) surveyStorages(ctx context.Context, ctids ...string) []recovery.Storage {
	read, _ := s.readStorages(ctx, ctids)
	return read
}

func (s *Server) readStorages(ctx context.Context, ctids []string) (read []recovery.Storage, unread []cluster.Finding) {
	users := map[cluster.Storage][]cluster.Node{}
	for n := range s.store.View().Nodes().Where(answersSurveys) {
		for _, storage := range n.Info.Storage {
			users[storage] = append(users[storage], n)
		}
	}
	all := slices.SortedFunc(maps.Keys(users), func(a, b cluster.Storage) int { return cmp.Compare(a.Name+a.ID, b.Name+b.ID) })
	found, failures := make([]*recovery.Storage, len(all)), make([]string, len(all))
	var wg sync.WaitGroup
	for i, storage := range all {
		wg.Go(func() { found[i], failures[i] = s.readStorage(ctx, storage, users[storage], ctids) })
	}
	wg.Wait()
	for i, storage := range all {
		if found[i] != nil {
			read = append(read, *found[i])
		} else if failures[i] != "" {
			unread = append(unread, uncheckedStorage("storage "+storage.Name, "its directories were not checked: "+failures[i], "see that it is mounted on that node, and answers"))
		}
	}
	return read, unread
}

// readStorage takes the first answer of a few nodes. A runtime that keeps no directories gives neither an answer nor a failure.
func (s *Server) readStorage(ctx context.Context, storage cluster.Storage, nodes []cluster.Node, ctids []string) (read *recovery.Storage, failure string) {
	ctx, answered := context.WithTimeout(ctx, storageSurveyPatience)
	defer answered()
	rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	call := func(c vzpb.NodeClient) (*vzpb.SurveyStorageResponse, error) {
		return c.SurveyStorage(ctx, &vzpb.SurveyStorageRequest{Storage: storage.Name, Ctids: ctids})
	}
	askNodes(ctx, s, nodes[:min(len(nodes), storageSurveyNodes)], call, func(node string, found []cluster.StorageDirectory, err error) {
		switch {
		case read != nil, status.Code(err) == codes.Unimplemented:
		case err == nil:
			first := recovery.NewStorage(storage, node, found)
			read = &first
			answered()
		case ctx.Err() != nil, status.Code(err) == codes.DeadlineExceeded:
			failure = cmp.Or(failure, fmt.Sprintf("node %s has not read it within %v", node, storageSurveyPatience))
		default:
			failure = record.ClipText("node " + node + ": " + status.Convert(err).Message())
		}
	})
	return read, failure
}

func uncheckedStorage(object, text, do string) cluster.Finding {
	return cluster.Finding{Code: "storage-unchecked", Severity: cluster.Note, Object: object, Passing: true, Text: text, Do: do}
}

// fileFindings compares the records with the nodes' inventories and with the shared storages.
func (s *Server) fileFindings(ctx context.Context, st *store.State, seen session.Snapshot) (unchecked []cluster.Finding) {
	p := recovery.Planner{Seen: seen}
	p.Storages, unchecked = s.readStorages(ctx, nil)
	ctids := p.Unexplained(st)
	if all := slices.Concat(ctids, recovery.Restored(st)); len(all) > 0 {
		p.Storages, unchecked = s.readStorages(ctx, all[:min(len(all), mostUnexplained)])
	}
	if len(ctids) > mostUnexplained {
		unchecked = append(unchecked, uncheckedStorage("cluster",
			fmt.Sprintf("%d directories on shared storage may be unused or incomplete, and only %d were checked", len(ctids), mostUnexplained), "clear up those, and verify again"))
	}
	return append(p.Findings(st), unchecked...)
}
