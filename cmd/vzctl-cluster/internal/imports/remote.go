package imports

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/origin"
	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/internal/frontend/importer"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cli"
)

const (
	smallRound = 4 << 20
	maxRounds  = 8
)

// settled tells whether the original is stopped after a round that has copied so many bytes.
func settled(round int, bytes, before uint64) bool {
	return bytes <= smallRound || round > 1 && bytes >= before || round == maxRounds
}

// liveImport is an original that runs on another host.
type liveImport struct {
	*origin.Original
	halted   time.Time
	downtime time.Duration
}

func openRemote(ctx context.Context, a *app.Invocation, m *importFlags, conf []byte) (from *importer.Source, done func(), err error) {
	address, err := origin.ParseAddress(m.from)
	if err != nil {
		return nil, nil, cli.Errorf(cli.Usage, "--from: %v", err)
	}
	o, err := origin.Dial(ctx, address, conf)
	var usage foreign.Usage
	if err == nil {
		o.Warn = a.Warn
		if usage, err = o.Open(ctx); err != nil {
			o.Close()
		}
	}
	if err != nil && ctx.Err() != nil {
		return nil, nil, cli.Errorf(cli.Interrupted, "interrupted; nothing was changed")
	}
	if err != nil {
		return nil, nil, originError(address, fmt.Errorf("%w; nothing was changed", err))
	}
	live := &liveImport{Original: o}
	from = &importer.Source{Container: o.Container, Usage: usage, Original: live, Firewall: o.Firewall}
	if from.Format == foreign.Proxmox {
		from.CTID = importer.CTIDOfFiles(address.Name)
	}
	from.Files = func(ctx context.Context, add func(*fstree.Entry) error, accepted func() error) error {
		return live.failed(copyRounds(ctx, a, live, m.grace, add, accepted))
	}
	return from, o.Close, nil
}

func originError(at origin.Address, err error) error {
	if errors.Is(err, origin.ErrLost) {
		return cli.Errorf(cli.Unreachable, "%s: %v", at.Host, err)
	}
	return cli.Errorf(cli.Conflict, "%s: %v", at.Host, err)
}

// failed says where an error comes from.
func (l *liveImport) failed(err error) error {
	if _, known := errors.AsType[*cli.Error](err); err == nil || known {
		return err
	}
	return originError(l.Address, err)
}

func (l *liveImport) Read(ctx context.Context, add func(*fstree.Entry) error) error {
	_, err := l.Copy(ctx, add)
	if err != nil && ctx.Err() != nil {
		return cli.Errorf(cli.Interrupted, "interrupted; nothing was changed")
	} else if err != nil {
		return l.failed(fmt.Errorf("%w; nothing was changed", err))
	}
	return nil
}

func (l *liveImport) Retire(ctx context.Context) error { return l.failed(l.Original.Retire(ctx)) }

func (l *liveImport) Replaced() { l.downtime = time.Since(l.halted) }

func (l *liveImport) Summary() (text string) {
	if l.downtime > 0 {
		text = fmt.Sprintf(" after %.1f s of downtime", l.downtime.Seconds())
	}
	if text += "; the original on " + l.Host + " is stopped"; l.Container.Autostart {
		text += ", and its autostart is off"
	}
	return text
}

func copyRounds(ctx context.Context, a *app.Invocation, live *liveImport, grace time.Duration, add func(*fstree.Entry) error, accepted func() error) error {
	for round, before := 1, uint64(0); ; round++ {
		bytes, err := live.Copy(ctx, add)
		if err != nil {
			return err
		}
		stage(a, "round %d: %s copied while the original runs", round, cli.HumanSize(bytes))
		if settled(round, bytes, before) {
			break
		}
		before = bytes
	}
	if err := accepted(); err != nil {
		return err
	}
	stage(a, "stopping the original on %s", live.Host)
	live.halted = time.Now()
	killed, err := live.Halt(ctx, grace)
	if err != nil {
		return err
	}
	if killed {
		a.Warn("the original did not shut down within %v, and was killed: its files are as after a loss of power", grace)
	}
	bytes, err := live.Copy(ctx, add)
	if err == nil {
		stage(a, "last round: %s copied", cli.HumanSize(bytes))
	}
	return err
}

// stage prints a line of progress, in the place of a meter's.
func stage(a *app.Invocation, format string, args ...any) {
	if app.IsTerminal(a.Err) {
		fmt.Fprint(a.Err, "\r\x1b[K")
	}
	a.Note(format, args...)
}
