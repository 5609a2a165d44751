package enroll

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/rpc"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const (
	callTimeout = 15 * time.Second
	minPause    = 200 * time.Millisecond
	maxPause    = 5 * time.Second
	// keepPause is how long to wait after a renewal that failed: there are ten days left when it is tried first.
	keepPause = 10 * time.Minute
	// lagPause is how long to wait for masters that have not learnt of a new authority yet.
	lagPause = 5 * time.Second
	// keepEvery is how often a certificate is looked at, whatever its dates say: clocks get set.
	keepEvery = time.Hour
)

// Join lets this host in as name by a join token, and writes its identity into dir; a master also gets the key that masters share. It asks
// at the addresses, of masters or of nodes that know them, one after the other until a master answers: the cluster may be starting, too. An
// error is final: the token is not good for this.
func Join(ctx context.Context, token identity.Token, name string, addrs []string, dir string) (*identity.Identity, error) {
	if len(addrs) == 0 {
		return nil, errors.New("to join, the address of at least one master or node is needed")
	}
	r, err := identity.NewRequest()
	if err != nil {
		return nil, err
	}
	req := &vzpb.EnrollRequest{Token: token.ID, Secret: token.Secret(), Kind: string(token.Kind), Name: name, Csr: r.CSR}
	pause, guide := minPause, identity.NewGuide(addrs)
	for try := 0; ; try++ {
		known := guide.Masters()
		addr := known[try%len(known)]
		trust, err := identity.Discover(ctx, addr, token.Pin)
		var resp *vzpb.EnrollResponse
		if err == nil {
			resp, err = enroll(ctx, addr, trust, req)
		}
		if err == nil {
			return settle(dir, token, r, resp)
		}
		// That somebody else is at an address which a node has told says nothing against the token.
		if final(err) && (trust != nil || slices.Contains(addrs, addr)) {
			return nil, fmt.Errorf("join as %s %s: %s", token.Kind, name, status.Convert(err).Message())
		}
		slog.Info("not joined yet", "asked", addr, "err", err)
		if guide.Follow(ctx, addr, err, trust) || (try+1)%len(known) != 0 {
			continue
		}
		if err := wait.Sleep(ctx, pause/2+rand.N(pause)); err != nil {
			return nil, err
		}
		pause = min(2*pause, maxPause)
	}
}

// enroll asks one master. The secret is sent only after the server has proved that it is a master of the cluster whose authorities trust has.
func enroll(ctx context.Context, addr string, trust []byte, req *vzpb.EnrollRequest) (*vzpb.EnrollResponse, error) {
	creds, err := identity.Anonymous(trust)
	if err != nil {
		return nil, err
	}
	return call(ctx, addr, creds, func(ctx context.Context, api vzpb.JoinClient) (*vzpb.EnrollResponse, error) {
		return api.Enroll(ctx, req)
	})
}

func call(ctx context.Context, addr string, creds credentials.TransportCredentials, f func(context.Context, vzpb.JoinClient) (*vzpb.EnrollResponse, error)) (*vzpb.EnrollResponse, error) {
	conn, err := rpc.Dial(addr, creds)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return f(ctx, vzpb.NewJoinClient(conn))
}

// final tells whether asking again won't help.
func final(err error) bool {
	var wrong *identity.WrongClusterError
	if errors.As(err, &wrong) {
		return true
	}
	switch status.Code(err) {
	case codes.PermissionDenied, codes.InvalidArgument, codes.FailedPrecondition, codes.AlreadyExists:
		return true
	}
	return false
}

func settle(dir string, token identity.Token, r identity.Request, resp *vzpb.EnrollResponse) (*identity.Identity, error) {
	text, err := r.Complete([]byte(resp.Certificates))
	if err != nil {
		return nil, err
	}
	if token.Kind == identity.Master {
		if len(resp.SealKey) != len(identity.SealKey{}) {
			return nil, errors.New("join: the cluster did not send the masters' key")
		}
		if err := identity.SealKey(resp.SealKey).Write(dir); err != nil {
			return nil, err
		}
	}
	id, err := identity.Parse(text, []byte(resp.Trust))
	if err != nil {
		return nil, err
	}
	if id, err = identity.Create(dir, id); err != nil {
		return nil, err
	}
	if err := identity.NoteToken(dir, token.ID); err != nil {
		return nil, err
	}
	slog.Info("joined", "as", id.Self(), "cluster", id.Self().Cluster, "certificate_expires", id.Expires())
	return id, nil
}

// Options say how a program comes to its identity.
type Options struct {
	Kind      identity.Kind
	Name      string
	Dir       string   // of the identity
	Token     string   // a join token
	TokenFile string   // a file with one; it may be deleted once it was used
	Masters   []string // addresses to ask at; those of nodes will do
}

// Flags adds the command line of a host that can join.
func (o *Options) Flags(f *pflag.FlagSet, dir string) {
	f.StringVar(&o.Dir, "identity-dir", dir, "directory of this host's key and certificate")
	f.StringVar(&o.TokenFile, "token-file", "", "file with the join token, used at the first start")
	f.StringVar(&o.Token, "token", "", "the join token itself; other users of this machine may see it in the list of processes")
}

// Open returns the identity in o.Dir. If there is none, or a token is given that it was not made with, it joins by the token first: so the
// same command line serves the first start and every later one. The error is os.ErrNotExist if there is neither.
func (o Options) Open(ctx context.Context) (*identity.Identity, error) {
	id, err := identity.Open(o.Dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	text := o.Token
	if text == "" && o.TokenFile != "" {
		b, readErr := os.ReadFile(o.TokenFile)
		if readErr != nil && (err != nil || !errors.Is(readErr, os.ErrNotExist)) {
			return nil, fmt.Errorf("join token: %w", readErr)
		}
		text = string(b)
	}
	if strings.TrimSpace(text) == "" {
		return id, err
	}
	token, tokenErr := identity.ParseToken(text)
	switch {
	case tokenErr != nil:
		return nil, tokenErr
	case token.Kind != o.Kind:
		return nil, fmt.Errorf("this join token is for a %s, this is a %s", token.Kind, o.Kind)
	case err == nil && identity.NotedToken(o.Dir) == token.ID:
		return id, nil
	}
	return Join(ctx, token, o.Name, o.Masters, o.Dir)
}

// Keep renews id's certificate when it is time to, until ctx ends. masters are asked one after the other.
func Keep(ctx context.Context, id *identity.Identity, masters func() []string, dial func(addr string) (vzpb.JoinClient, func(), error)) error {
	wait := time.Duration(0)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-id.Look():
		case <-time.After(wait):
		}
		wait = keepEvery
		if !id.Due() {
			continue
		}
		if err := renew(ctx, id, masters(), dial); err != nil && ctx.Err() == nil {
			level := slog.LevelWarn
			if id.Late() {
				level = slog.LevelError
			}
			slog.Log(ctx, level, "certificate not renewed yet", "expires", id.Expires(), "err", err)
			wait = keepPause
		} else if id.Due() {
			wait = lagPause
		}
	}
}

func renew(ctx context.Context, id *identity.Identity, masters []string, dial func(addr string) (vzpb.JoinClient, func(), error)) error {
	r, err := identity.NewRequest()
	if err != nil {
		return err
	}
	var errs []error
	for _, i := range rand.Perm(len(masters)) {
		resp, err := ask(ctx, masters[i], dial, r.CSR)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", masters[i], err))
			continue
		}
		signedBy := id.Info().Authority
		if err := id.Renewed(r, []byte(resp.Certificates)); err != nil {
			return err
		}
		if id.Due() && id.Info().Authority == signedBy {
			return nil // this master lags behind a rotation, and so does its list of authorities
		}
		slog.Info("certificate renewed", "expires", id.Expires(), "authority", id.Info().Authority)
		return id.Trust([]byte(resp.Trust))
	}
	return errors.Join(errs...)
}

func ask(ctx context.Context, addr string, dial func(addr string) (vzpb.JoinClient, func(), error), csr []byte) (*vzpb.EnrollResponse, error) {
	api, done, err := dial(addr)
	if err != nil {
		return nil, err
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return api.Renew(ctx, &vzpb.RenewRequest{Csr: csr})
}
