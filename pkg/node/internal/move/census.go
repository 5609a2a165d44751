package move

import (
	"context"

	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/migrate"
)

// Census implements [migrate.CensusTaker].
func (e *Engine) Census(a migrate.Attempt) (migrate.Census, error) {
	counts, err := e.checkpoints.Census(context.Background(), a.Container)
	c := migrate.Census{
		Processes: counts.Of(census.Processes), Threads: counts.Of(census.Threads), Mappings: counts.Of(census.Mappings),
		Descriptors: counts.Of(census.Descriptors), Sockets: counts.Of(census.Sockets),
		MountNamespaces: counts.Of(census.MountNamespaces), Mounts: counts.Of(census.Mounts),
	}
	*census.In(&c) = counts
	return c, err
}
