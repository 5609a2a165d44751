// Package pki owns the certificate authorities, join tokens and revocations.
package pki

import (
	"errors"

	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Config is what a [Manager] needs of the master's configuration.
type Config struct {
	ID       string
	Identity *identity.Identity
	Seal     identity.SealKey
	Founding identity.Founding
	Keep     func(identity.Founding) error // may be nil
}

// Manager signs certificates and keeps this master's own identity current.
type Manager struct {
	cfg   Config
	store *store.Store
}

// New returns a manager over s.
func New(cfg Config, s *store.Store) *Manager { return &Manager{cfg, s} }

// ErrNoAuthority is returned by [Manager.Bootstrap] when this master cannot found the cluster.
var ErrNoAuthority = errors.New("the cluster has no authority for certificates, and this master brings none: a new cluster begins with 'vzmaster init'")
