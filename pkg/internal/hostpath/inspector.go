package hostpath

import (
	"context"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Patience is how long a file system has to answer.
const Patience = 3 * time.Second

// Inspector looks at paths side by side. One that hangs holds one thread, however often it is asked for.
type Inspector struct {
	running sync.Map // by question: *answer
	used    sync.Map // by path: the ID of a directory that was not bare
}

type question struct {
	path   string
	survey bool
}

type answer struct {
	done  chan struct{}
	found cluster.HostPath
}

// Inspect describes each path. Only a survey reads a directory again that was not bare.
func (in *Inspector) Inspect(ctx context.Context, paths []string, survey bool) (all []cluster.HostPath) {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	var answers []*answer
	for _, path := range paths[:min(len(paths), cluster.MaxHostPaths)] {
		answers = append(answers, in.ask(question{path, survey}))
	}
	for _, a := range answers {
		select {
		case <-a.done:
		case <-ctx.Done():
		}
	}
	for i, a := range answers {
		select {
		case <-a.done:
			all = append(all, a.found)
		default:
			all = append(all, cluster.HostPath{Path: paths[i], ID: cluster.PathSilent})
		}
	}
	return all
}

func (in *Inspector) ask(q question) *answer {
	a := &answer{done: make(chan struct{})}
	if earlier, ok := in.running.LoadOrStore(q, a); ok {
		return earlier.(*answer)
	}
	go func() {
		a.found = in.inspect(q.path, q.survey)
		in.running.Delete(q)
		close(a.done)
	}()
	return a
}
