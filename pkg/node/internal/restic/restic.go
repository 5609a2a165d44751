// Package restic runs the program restic, which deduplicates and encrypts backups.
package restic

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Repository is one that the operator has configured on this host.
type Repository struct {
	// Patience is how long a command waits for the locks of others.
	Patience time.Duration
	// Waiting is told of the lock that a command waits for, and of nil when the wait is over.
	Waiting func(*Lock)

	program string
	env     []string
	secrets secrets
}

// Names lists the repositories that this host can use: none without restic.
func Names(dir string) (names []string) {
	files, _ := os.ReadDir(dir) // it need not exist
	for _, f := range files {
		if name, ok := strings.CutSuffix(f.Name(), ".env"); ok && cluster.ValidateRepository(name) == nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	if len(names) > 0 {
		if _, err := exec.LookPath("restic"); err != nil {
			return nil
		}
	}
	return names
}

// Open reads the environment of the repository name from dir/name.env.
func Open(dir, name, cache string) (*Repository, error) {
	if err := cluster.ValidateRepository(name); err != nil {
		return nil, err
	}
	file := filepath.Join(dir, name+".env")
	raw, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("this node does not know the repository %s: put RESTIC_REPOSITORY and RESTIC_PASSWORD into %s", name, file)
	}
	if err != nil {
		return nil, err
	}
	env, err := parseEnv(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	program, err := exec.LookPath("restic")
	if err != nil {
		return nil, errors.New("restic is not installed on this node: apt install restic")
	}
	base := []string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME"), "RESTIC_CACHE_DIR=" + cache}
	zone := []string{"TZ=UTC"} // --time takes none
	return &Repository{Patience: lockPatience, Waiting: func(*Lock) {}, program: program, env: slices.Concat(base, env, zone), secrets: secretsOf(env)}, nil
}

// selector names the backups of one container, and not those of an earlier one with its CTID or of another cluster's.
func selector(ctid string, created time.Time) []string {
	return []string{"--host", "ct" + ctid, "--tag", "vzcluster,created=" + created.UTC().Format(tagTime)}
}

// Summary describes a new backup.
type Summary struct {
	ID    string `json:"snapshot_id"`
	Added uint64 `json:"data_added"`
}

// Backup stores what write produces as the file ctCTID.tar. write may be called again. If it fails, no backup is recorded.
func (r *Repository) Backup(ctx context.Context, c cluster.Container, write func(io.Writer) error) (s Summary, err error) {
	args := append([]string{"backup", "--json", "--quiet", "--stdin", "--stdin-filename", "ct" + c.CTID + ".tar"}, selector(c.CTID, c.Created)...)
	if !c.Task.Began.IsZero() { // for restic's own "latest", and for the prunes of older agents
		args = append(args, "--time", c.Task.Began.UTC().Format(time.DateTime+".000"))
	}
	for _, tag := range tagsOf(c) {
		args = append(args, "--tag", tag)
	}
	out, err := r.whenUnlocked(ctx, args, func(w io.Writer) error { return write(&admitted{Writer: w, tell: func() { r.Waiting(nil) }}) })
	for line := range bytes.Lines(out) {
		if json.Unmarshal(line, &s) == nil && s.ID != "" {
			break
		}
	}
	switch {
	case err == nil && s.ID == "":
		err = errors.New("restic backup: it reported no snapshot")
	case err != nil && s.ID != "":
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		if stays := r.remove(ctx, s.ID); stays != nil {
			err = fmt.Errorf("%w; remove what it has recorded with 'restic forget %.8s' (%v)", err, s.ID, stays)
		}
		s = Summary{}
	}
	return s, err
}

// admitted tells when restic has taken more than a socket buffers, which it does only once it has its lock.
type admitted struct {
	io.Writer
	written int
	tell    func()
}

func (a *admitted) Write(p []byte) (int, error) {
	const buffered = 4 << 20
	n, err := a.Writer.Write(p)
	if a.written < buffered {
		if a.written += n; a.written >= buffered {
			a.tell()
		}
	}
	return n, err
}

// Prune frees the space that no backup needs.
func (r *Repository) Prune(ctx context.Context) error {
	_, err := r.whenUnlocked(ctx, []string{"prune", "--quiet"}, nil)
	return err
}
