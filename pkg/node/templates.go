package node

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/zeebo/blake3"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/basis"
	"github.com/vzcluster/vzcluster/pkg/node/unpack"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// MaxTemplate is how large a template may be, in bytes.
const MaxTemplate = 16 << 30

var digestRE = regexp.MustCompile(`^[0-9a-f]{64}$`)

// fetch is a template that is being brought here.
type fetch struct {
	peers  []string
	noRoom error // why it has failed, if no peer would do
}

func (a *Agent) templatePath(digest string) string {
	return filepath.Join(a.templateDir(), digest+".tar")
}

// openTemplates lists what is here, and clears away what was half written.
func (a *Agent) openTemplates() error {
	if err := errors.Join(os.MkdirAll(a.templateDir(), 0o700), durable.Chmod(a.templateDir(), 0o700)); err != nil {
		return err
	}
	list, err := os.ReadDir(a.templateDir())
	if err != nil {
		return err
	}
	if id, err := os.ReadFile(a.templateOwnerFile()); err == nil {
		a.templateOwner = string(id)
	}
	for _, e := range list {
		digest, isTar := strings.CutSuffix(e.Name(), ".tar")
		digest, forgotten := strings.CutPrefix(digest, forgottenPrefix)
		switch {
		case isTar && forgotten && digestRE.MatchString(digest):
			a.forgotten[digest] = true
		case isTar && digestRE.MatchString(digest):
			a.templates[digest] = &storedTemplate{stored: time.Now()}
		case strings.HasPrefix(e.Name(), ".incoming-"):
			if err := fstree.RemoveAll(filepath.Join(a.templateDir(), e.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}

// wantTemplates begins to fetch what is wanted and not here. Called with mu held.
func (a *Agent) wantTemplates(list []*vzpb.TemplateWant) {
	for _, w := range list {
		if a.templates[w.Digest] != nil || !digestRE.MatchString(w.Digest) || len(w.Peers) == 0 {
			continue
		}
		if f := a.fetching[w.Digest]; f != nil {
			f.peers = w.Peers
			continue
		}
		f := &fetch{peers: w.Peers}
		a.fetching[w.Digest] = f
		a.tasks.Go(func() error {
			a.fetchTemplate(w.Digest, w.Size, f)
			return nil
		})
	}
}

// fetchTemplate tries one peer after the other. If none can give it, the next directive that still wants it begins anew.
func (a *Agent) fetchTemplate(digest string, size uint64, f *fetch) {
	a.mu.Lock()
	peers := f.peers
	a.mu.Unlock()
	var errs []error
	for _, peer := range peers {
		err := a.fetchFrom(peer, digest, size)
		if err == nil {
			errs = nil
			break
		}
		errs = append(errs, fmt.Errorf("%s: %w", peer, err))
		if a.ctx.Err() != nil {
			return
		}
		if errors.Is(err, fstree.ErrNoRoom) { // creations do not wait for that to change
			a.mu.Lock()
			f.noRoom = err
			a.mu.Unlock()
			a.reconcile()
			break
		}
	}
	if err := errors.Join(errs...); err != nil {
		a.log.Error("fetch template", "digest", digest, "err", err)
		_ = a.sleepJitter(a.ctx, 2*time.Second)
	}
	a.mu.Lock()
	delete(a.fetching, digest)
	a.mu.Unlock()
	a.wake()
	a.reconcile()
}

func (a *Agent) fetchFrom(peer, digest string, size uint64) error {
	conn, err := a.cfg.Dial(peer, a.cfg.Identity.Client(identity.AnyNode)) // what it sends is checked by its digest
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithCancel(a.ctx)
	defer cancel()
	stream, err := vzpb.NewNodeClient(conn).GetTemplate(ctx, &vzpb.GetTemplateRequest{Digest: digest})
	if err != nil {
		return err
	}
	in, err := a.newIncoming(size)
	if err != nil {
		return err
	}
	defer in.discard()
	for {
		c, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if in.size+uint64(len(c.Data)) > size {
			return fmt.Errorf("more than the %d bytes that the template has", size)
		}
		if err := in.write(c.Data); err != nil {
			return err
		}
	}
	if got := in.digest(); got != digest {
		return fmt.Errorf("its content has the digest %s", got)
	}
	return in.keep("")
}

// incoming is a template that is being written.
type incoming struct {
	a    *Agent
	f    *os.File
	h    *blake3.Hasher
	size uint64
	kept bool
	room *fstree.Meter
}

// keepingRoom returns the context for what is written among the templates. That takes nothing that containers have reserved.
func (a *Agent) keepingRoom(ctx context.Context, want uint64) (context.Context, error) {
	if a.rt.room == nil {
		return ctx, nil
	}
	room, err := a.rt.room.Room(ctx, want)
	return fstree.WithRooms(ctx, fstree.Rooms{"": room.For(a.templateDir())}), err
}

// newIncoming refuses a template of that size if it would not fit.
func (a *Agent) newIncoming(size uint64) (*incoming, error) {
	ctx, err := a.keepingRoom(a.ctx, size)
	if err == nil {
		err = fstree.NewMeter(ctx, a.templateDir()).Take(size, 1)
	}
	if err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(a.templateDir(), ".incoming-")
	if err != nil {
		return nil, err
	}
	return &incoming{a: a, f: f, h: blake3.New(), room: fstree.NewMeter(ctx, a.templateDir())}, nil
}

func (in *incoming) write(p []byte) error {
	if err := in.room.Take(uint64(len(p)), 0); err != nil {
		return err
	}
	_, _ = in.h.Write(p) // a hasher never fails
	in.size += uint64(len(p))
	_, err := in.f.Write(p)
	return err
}

func (in *incoming) digest() string { return hex.EncodeToString(in.h.Sum(nil)) }

// keep stores it durably and has it reported. name is that of an import.
func (in *incoming) keep(name string) error {
	digest := in.digest()
	path := in.a.templatePath(digest)
	if err := in.f.Sync(); err != nil {
		return err
	}
	in.a.mu.Lock() // a removed template with the same content may be pruned just now
	err := os.Rename(in.f.Name(), path)
	if err == nil {
		in.a.templates[digest] = &storedTemplate{stored: time.Now(), name: name, listed: name == ""}
	}
	in.a.mu.Unlock()
	if err != nil {
		return err
	}
	in.kept = true
	d, err := os.Open(in.a.templateDir())
	if err != nil {
		return err
	}
	defer d.Close()
	if err := d.Sync(); err != nil {
		return err
	}
	in.a.wake()
	return nil
}

func (in *incoming) discard() {
	in.f.Close()
	if !in.kept {
		os.Remove(in.f.Name())
	}
}

// addTemplate adds the files of a container's template, if it is here.
func (a *Agent) addTemplate(ctx context.Context, at migrate.Attempt, l *basis.Library) error {
	a.mu.Lock()
	here := a.templates[at.Container.Digest] != nil
	a.mu.Unlock()
	if !here {
		return nil
	}
	ctx, err := a.keepingRoom(ctx, 0)
	if err != nil {
		return err
	}
	f, err := unpack.Plain(ctx, a.templatePath(at.Container.Digest))
	if err != nil {
		return err
	}
	return l.AddTar(ctx, f)
}
