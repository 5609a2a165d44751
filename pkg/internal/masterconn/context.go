package masterconn

import (
	"cmp"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/internal/clienterr"
	"github.com/vzcluster/vzcluster/pkg/internal/plaintext"
)

// Context is what the command line needs to use one cluster as one user: where its masters are, whom to trust, and who it is itself.
// It holds a private key, so its file is for its owner's eyes only.
type Context struct {
	Name        string   `json:"name"`
	ClusterID   string   `json:"cluster_id"`
	User        string   `json:"user"`
	Masters     []string `json:"masters"`     // HOST:PORT, or unix:///PATH
	CA          string   `json:"ca"`          // PEM: the authorities that may have signed a master's certificate
	Certificate string   `json:"certificate"` // PEM: the user's chain
	Key         string   `json:"key"`         // PEM, PKCS #8
}

// maxContext is the largest context file, in bytes.
const maxContext = 1 << 20

// pipePatience is how long a named pipe may be without a writer.
const pipePatience = 2 * time.Second

// WithIdentity returns the context with another identity (a private key and its certificates, PEM) and other authorities to trust.
func (c Context) WithIdentity(text, trust []byte) (Context, error) {
	key, certificates := pem.Decode(text)
	id, err := identity.Parse(text, trust)
	if err != nil || key == nil {
		return c, fmt.Errorf("context %s: %w", c.Name, err)
	}
	c.User, c.CA, c.Key, c.Certificate = id.Self().Name, string(trust), string(pem.EncodeToMemory(key)), string(certificates)
	return c, nil
}

// Identity is who the context makes of its bearer.
func (c Context) Identity() (*identity.Identity, error) {
	id, err := identity.Parse([]byte(c.Key+c.Certificate), []byte(c.CA))
	if err != nil {
		return nil, clienterr.Errorf(clienterr.Usage, "context %s: %v; ask an admin for a new one ('user renew %s')", c.Name, err, plaintext.Line(c.User))
	}
	return id, nil
}

// ValidIdentity is [Context.Identity] with a clock, and refuses a certificate that has expired.
func (c Context) ValidIdentity(now func() time.Time) (*identity.Identity, error) {
	id, err := c.Identity()
	if err != nil {
		return nil, err
	}
	if id.WithClock(now); now().After(id.Expires()) {
		return nil, clienterr.Errorf(clienterr.Denied, "the certificate of user %s in context %s expired on %s; ask an admin for a new one ('user renew %s')",
			c.User, c.Name, id.Expires().Local().Format(time.DateOnly), c.User)
	}
	return id, nil
}

// Validate tells what is missing.
func (c Context) Validate() error {
	if err := cluster.ValidateTemplateName(c.Name); err != nil { // the same rule: it is a file's name
		return clienterr.Errorf(clienterr.Usage, "context %q: not a name; use 1 to 63 of a-z, 0-9, '.', '_' and '-', with a letter or digit at both ends", plaintext.Line(c.Name))
	}
	for _, f := range []struct{ name, value string }{{"ca", c.CA}, {"certificate", c.Certificate}, {"key", c.Key}} {
		if !strings.Contains(f.value, "-----BEGIN ") {
			return clienterr.Errorf(clienterr.Usage, "context %s: %q has no PEM block; is this a file of 'user add' or 'vzmaster init'?", c.Name, f.name)
		}
	}
	if len(c.Masters) == 0 {
		return clienterr.Errorf(clienterr.Usage, "context %s: no masters", c.Name)
	}
	for _, a := range c.Masters {
		if _, err := masterAddr(a); err != nil {
			return clienterr.Errorf(clienterr.Usage, "context %s: master %q is not HOST:PORT", c.Name, plaintext.Line(a))
		}
	}
	return nil
}

// Contexts is a directory of contexts: contexts/NAME.json, and the name of the one in use in the file "current".
type Contexts struct{ Dir string }

// DefaultContexts are the calling user's: in $XDG_CONFIG_HOME/vzcluster, which is ~/.config/vzcluster if that is not set.
func DefaultContexts(env func(string) string) (Contexts, error) {
	base := env("XDG_CONFIG_HOME")
	if base == "" {
		home := env("HOME")
		if home == "" {
			return Contexts{}, clienterr.Errorf(clienterr.Usage, "cannot locate the contexts: neither HOME nor XDG_CONFIG_HOME is set; set one of them, or give --config FILE")
		}
		base = filepath.Join(home, ".config")
	}
	return Contexts{filepath.Join(base, "vzcluster")}, nil
}

// FindContext returns the path of the context that file, name, VZ_CONFIG, VZ_CONTEXT or 'context use' name, in this order.
func FindContext(env func(string) string, file, name string) (string, error) {
	if file == "" && name == "" {
		file = env("VZ_CONFIG")
	}
	if file != "" {
		return file, nil
	}
	all, err := DefaultContexts(env)
	if name = cmp.Or(name, env("VZ_CONTEXT")); err == nil && name == "" {
		name, err = all.Current()
	}
	if errors.Is(err, ErrNoContext) {
		return "", clienterr.Errorf(clienterr.Denied, "no context is in use, so the cluster would not know who you are; 'context add FILE' takes the file that an admin created for you "+
			"('user add'), 'context list' shows what there is. On a master 'vzmaster init' has created one for root")
	}
	if err == nil {
		_, err = all.Get(name)
	}
	return all.Path(name), err
}

// Path is where the context name is or would be.
func (c Contexts) Path(name string) string { return filepath.Join(c.Dir, "contexts", name+".json") }

func (c Contexts) current() string { return filepath.Join(c.Dir, "current") }

// Save writes a context, over one of the same name, and makes it the current one if use is set or there is none. Nobody but the owner
// can read the file.
func (c Contexts) Save(ctx Context, use bool) (path string, err error) {
	path = c.Path(ctx.Name)
	if err := WriteContext(path, ctx); err != nil {
		return "", err
	}
	if _, err := c.Current(); use || errors.Is(err, ErrNoContext) {
		return path, c.Use(ctx.Name)
	}
	return path, nil
}

// List returns all contexts by name. One that can't be read is an error that names it: a key that is lost must not go unnoticed.
func (c Contexts) List() ([]Context, error) {
	files, err := filepath.Glob(filepath.Join(c.Dir, "contexts", "*.json"))
	if err != nil {
		return nil, fmt.Errorf("list contexts: %w", err)
	}
	slices.Sort(files)
	var all []Context
	for _, f := range files {
		ctx, err := ReadContext(f)
		if err != nil {
			return nil, err
		}
		all = append(all, ctx)
	}
	return all, nil
}

// Get returns the context name.
func (c Contexts) Get(name string) (Context, error) {
	if cluster.ValidateTemplateName(name) != nil {
		return Context{}, unknownContext(name)
	}
	ctx, err := ReadContext(c.Path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return Context{}, unknownContext(name)
	}
	return ctx, err
}

func unknownContext(name string) error {
	return clienterr.Errorf(clienterr.NotFound, "context %q: unknown; 'context list' shows the contexts, 'context add FILE' adds one", plaintext.Line(name))
}

// ErrNoContext: no context is in use.
var ErrNoContext = errors.New("no context is in use")

// Current returns the name of the context in use, or ErrNoContext.
func (c Contexts) Current() (string, error) {
	b, err := os.ReadFile(c.current())
	name := strings.TrimSpace(string(b))
	if errors.Is(err, fs.ErrNotExist) || err == nil && name == "" {
		return "", ErrNoContext
	}
	if err != nil {
		return "", clienterr.Errorf(clienterr.Usage, "read the name of the context in use: %v", err)
	}
	return name, nil
}

// Use makes name the current context.
func (c Contexts) Use(name string) error {
	if _, err := c.Get(name); err != nil {
		return err
	}
	return writePrivate(c.current(), []byte(name+"\n"))
}

// Remove deletes a context and the key in it. If it was the current one, there is none then.
func (c Contexts) Remove(name string) error {
	if cluster.ValidateTemplateName(name) != nil {
		return unknownContext(name)
	}
	err := os.Remove(c.Path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return unknownContext(name)
	}
	if now, nowErr := c.Current(); err == nil && nowErr == nil && now == name {
		err = os.Remove(c.current())
	}
	if err != nil {
		return fmt.Errorf("remove context: %w", err)
	}
	return nil
}

// ReadContext reads a context file by itself. It refuses one that others can read: then the key in it is not a secret.
func ReadContext(path string) (Context, error) {
	ctx, _, err := InspectContext(path)
	return ctx, err
}

// InspectContext is [ReadContext], and also returns the keys of the file that mean nothing.
func InspectContext(path string) (ctx Context, unknown []string, err error) {
	f, err := openPatiently(path)
	if err != nil {
		return ctx, nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return ctx, nil, fmt.Errorf("context: %w", err)
	}
	if info.Mode().IsRegular() && info.Mode().Perm()&0o077 != 0 {
		return ctx, nil, clienterr.Errorf(clienterr.Usage, "context %s: others can read the key in it (mode %04o); if nobody has, 'chmod 600 %s'", path, info.Mode().Perm(), path)
	}
	var keys map[string]json.RawMessage
	text, err := plaintext.ReadText(f, maxContext)
	if err == nil {
		err = cmp.Or(json.NewDecoder(strings.NewReader(text)).Decode(&ctx), json.NewDecoder(strings.NewReader(text)).Decode(&keys))
	}
	if err != nil {
		return ctx, nil, clienterr.Errorf(clienterr.Usage, "context %s: not a context file: %v", path, err)
	}
	for field := range reflect.TypeFor[Context]().Fields() {
		maps.DeleteFunc(keys, func(k string, _ json.RawMessage) bool { return strings.EqualFold(k, field.Tag.Get("json")) })
	}
	return ctx, slices.Sorted(maps.Keys(keys)), ctx.Validate()
}

// openPatiently opens a context file, and gives up on a named pipe that nobody writes to.
func openPatiently(path string) (*os.File, error) {
	if info, err := os.Stat(path); err == nil && info.Mode()&fs.ModeNamedPipe != 0 {
		defer time.AfterFunc(pipePatience, func() { // a writer that closes at once ends the wait, and reads as an empty file
			if w, err := os.OpenFile(path, os.O_WRONLY|syscall.O_NONBLOCK, 0); err == nil {
				w.Close()
			}
		}).Stop()
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("context: %w", err)
	}
	return f, nil
}

// WriteContext writes a context file that only its owner can read.
func WriteContext(path string, ctx Context) error {
	if err := ctx.Validate(); err != nil {
		return err
	}
	b, err := json.MarshalIndent(ctx, "", "  ")
	if err != nil {
		return fmt.Errorf("encode context: %w", err)
	}
	return writePrivate(path, append(b, '\n'))
}

// writePrivate replaces a file at once or not at all, with mode 0600 in a directory with 0700.
func writePrivate(path string, b []byte) error {
	if err := identity.WriteSecret(path, string(b)); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
