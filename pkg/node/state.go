package node

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/turn"
)

// state is what the agent must never forget.
type state struct {
	mu   turn.Turn // held while the disk is waited for
	path string
	MaxTerm,
	AgentStarts uint64
}

// openState reads the state below dir, and counts this start.
func openState(dir string) (*state, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	s := &state{path: filepath.Join(dir, "agent.json")}
	raw, err := os.ReadFile(s.path)
	if err == nil {
		err = json.Unmarshal(raw, s)
	} else if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	if err != nil {
		// With a forgotten term it would obey a deposed leader (R5).
		return nil, fmt.Errorf("agent state %s: %w", s.path, err)
	}
	s.AgentStarts++
	return s, s.save()
}

// admit tells whether a leader of this term may be obeyed, and remembers the term, durably, before it is.
func (s *state) admit(ctx context.Context, term uint64) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if term < s.MaxTerm {
		return false, nil
	}
	if term == s.MaxTerm {
		return true, nil
	}
	s.MaxTerm = term
	return true, failpoint.Do(ctx, failpoint.AgentTerm, s.save)
}

func (s *state) maxTerm() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.MaxTerm
}

func (s *state) save() error {
	raw, err := json.Marshal(struct{ MaxTerm, AgentStarts uint64 }{s.MaxTerm, s.AgentStarts})
	if err != nil {
		return err
	}
	err = durable.WriteFile(s.path, raw, 0o600)
	if !durable.Full(err) {
		return err
	}
	// Even without a reserve the agent has to start, to destroy containers. The state lies within one sector, and never gets shorter.
	f, openErr := os.OpenFile(s.path, os.O_WRONLY, 0)
	if openErr != nil {
		return err
	}
	_, err = f.Write(raw)
	return errors.Join(err, f.Sync(), f.Close())
}

// BootID names this boot of the host: a marker in dir, which does not survive one. Not the kernel's own, since several hosts of a lab
// share a kernel.
func BootID(dir string) (string, error) {
	path := filepath.Join(dir, "boot-id")
	raw, err := os.ReadFile(path)
	if id := strings.TrimSpace(string(raw)); err == nil && id != "" {
		return id, nil
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return "", err
	}
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	id := hex.EncodeToString(b[:])
	return id, durable.WriteFile(path, []byte(id+"\n"), 0o600)
}
