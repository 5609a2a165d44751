package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/rootfs"
	"github.com/vzcluster/vzcluster/pkg/cli"
)

// fileCopy is one copy between this machine and a container. The container's own programs do the work there, so its files
// cannot lead anywhere else on its node.
type fileCopy struct {
	a                        *app
	container, remote, local string
	recursive                bool
	mode, owner              string
}

func (a *app) fileCommand() *cobra.Command {
	c := &fileCopy{a: a}
	push := &cobra.Command{
		Use:   "push FILE|- CTID:PATH",
		Short: "copy a file into a running container",
		Long: `copy a file into a running container. It replaces PATH only when the transfer is complete. If PATH is a directory or ends in /, the file goes into it.
An existing file keeps its owner and mode; a new one is root's, with the local file's mode. Missing directories are created.`,
		Example: "  vzctl-cluster file push nginx.conf web1:/etc/nginx/\n  vzctl-cluster file push -r site web1:/var/www",
		Args:    remoteOperands(c, "FILE", "CTID:PATH"),
		RunE:    runE(func(cmd *cobra.Command, _ []string) error { return c.report(c.push(cmd.Context())) }),
	}
	push.Flags().Var(matching("OCTAL", `^0?[0-7]{3,4}$`, &c.mode), "mode", "the file's mode, such as 640")
	push.Flags().Var(matching("USER[:GROUP]", `^\w[\w.-]*(:\w[\w.-]*)?$`, &c.owner), "owner", "the file's owner in the container")
	pull := &cobra.Command{
		Use:     "pull CTID:PATH FILE|-",
		Short:   "copy a file out of a running container",
		Long:    "copy a file out of a running container. It replaces FILE only when the transfer is complete. If FILE is a directory, the file goes into it.",
		Example: "  vzctl-cluster file pull web1:/var/log/syslog .",
		Args:    remoteOperands(c, "CTID:PATH", "FILE"),
		RunE:    runE(func(cmd *cobra.Command, _ []string) error { return c.report(c.pull(cmd.Context())) }),
	}
	for _, cmd := range []*cobra.Command{push, pull} {
		cmd.Flags().BoolVarP(&c.recursive, "recursive", "r", false, "copy a directory into the given one, with the container's tar")
	}
	push.MarkFlagsMutuallyExclusive("recursive", "mode")
	push.MarkFlagsMutuallyExclusive("recursive", "owner")
	cmd := &cobra.Command{Use: "file", Short: "copy files into and out of containers", Args: cobra.ArbitraryArgs, RunE: group}
	cmd.AddCommand(push, pull)
	return cmd
}

// matching is a flag whose value must match a pattern.
func matching(typ, pattern string, to *string) *param {
	return &param{typ: typ, set: func(v string) error {
		if *to = v; !regexp.MustCompile(pattern).MatchString(v) {
			return errors.New("not " + typ)
		}
		return nil
	}}
}

// remoteRE matches CTID:/PATH, and CTID/PATH as Incus writes it.
var remoteRE = regexp.MustCompile(`(?s)^([a-z0-9-]+):?(/.*)$`)

func remoteOperands(c *fileCopy, names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := operands(names...)(cmd, args); err != nil {
			return err
		}
		remote := args[0]
		if c.local = args[1]; names[0] == "FILE" {
			c.local, remote = args[0], args[1]
		}
		m := remoteRE.FindStringSubmatch(remote)
		if m == nil {
			return hinted(cmd, fmt.Sprintf("%q is not a container and an absolute path, such as web1:/etc/motd", remote))
		}
		c.container, c.remote = m[1], m[2]
		if c.local == "-" && (c.recursive || c.a.json && names[1] == "FILE") {
			return hinted(cmd, "- cannot be combined with -r or, as the destination, with -j")
		}
		return nil
	}
}

func (c *fileCopy) report(err error) error {
	if err != nil || !c.a.json {
		return err
	}
	return c.a.document(map[string]string{"container": c.container, "path": c.remote, "local": c.local})
}

// pushScript takes the path, the local name, the size, the mode of a new file, and the mode and owner to set. A cut connection looks like
// the end of stdin, hence the size.
const pushScript = `to=$1
case $to in */) to=$to$2 ;; *) [ ! -d "$to" ] || to=$to/$2 ;; esac
[ ! -L "$to" ] || to=$(readlink -f "$to")
[ ! -e "$to" ] || [ -f "$to" ] || { echo "$to is not a regular file" >&2; exit 1; }
mkdir -p "${to%/*}/"
new=$(mktemp "${to%/*}/.push-XXXXXX")
trap 'rm -f "$new"' EXIT
cat >"$new"
[ "$(wc -c <"$new")" -eq "$3" ] || { echo "the file did not arrive whole" >&2; exit 1; }
mode=$4 owner=0:0
[ ! -e "$to" ] || mode=$(stat -c %a "$to") owner=$(stat -c %u:%g "$to")
chown "${6:-$owner}" "$new"
chmod "${5:-$mode}" "$new"
mv -f "$new" "$to"`

// maxPipe is how much of a pipe is pushed, in bytes: its size must be known beforehand.
const maxPipe = 256 << 20

func (c *fileCopy) push(ctx context.Context) error {
	in, size, mode := c.a.in, int64(-1), os.FileMode(0o644)
	if c.local != "-" {
		f, err := os.Open(c.local)
		if err != nil {
			return cli.Errorf(cli.Usage, "%v", err)
		}
		defer f.Close()
		st, err := f.Stat()
		switch in = f; {
		case err != nil:
			return err
		case st.IsDir() != c.recursive:
			return cli.Errorf(cli.Usage, "%s: give -r for a directory, and only for one", c.local)
		case st.IsDir():
			return c.pushDir(ctx)
		case st.Mode().IsRegular() && st.Size() > 0:
			size, mode = st.Size(), st.Mode().Perm()
		case st.Mode().IsRegular():
			mode = st.Mode().Perm()
		}
	}
	if size < 0 {
		data, err := io.ReadAll(io.LimitReader(in, maxPipe+1))
		if err != nil || len(data) > maxPipe {
			return cli.Errorf(cli.Usage, "%s: %v; save it to a file first", c.local, cmp.Or(err, errors.New("a pipe may hold 256 MiB")))
		}
		in, size = bytes.NewReader(data), int64(len(data))
	}
	name := filepath.Base(c.local)
	if c.local == "-" {
		name = "stdin"
	}
	return c.a.shell(ctx, c.container, io.LimitReader(in, size), io.Discard, pushScript,
		c.remote, name, strconv.FormatInt(size, 10), fmt.Sprintf("%o", mode), c.mode, c.owner)
}

func (c *fileCopy) pushDir(ctx context.Context) error {
	dir, err := filepath.Abs(c.local)
	if err != nil {
		return err
	}
	r, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := rootfs.WriteDir(w, dir)
		w.CloseWithError(err)
		written <- err
	}()
	err = c.a.shell(ctx, c.container, r, io.Discard, `mkdir -p "$1"; tar -xof - -C "$1"`, path.Join(c.remote, filepath.Base(dir)))
	r.Close()
	if failed := <-written; failed != nil && !errors.Is(failed, io.ErrClosedPipe) {
		return cli.Errorf(cli.Partial, "%s was copied only in part: %v", c.local, failed)
	}
	return err
}

const (
	existsScript = `[ -e "$1" ] || { echo "$1: no such file" >&2; exit 66; }` + "\n"
	pullScript   = existsScript + `[ -f "$1" ] || { echo "$1 is not a regular file; give -r for a directory" >&2; exit 1; }
cat "$1"`
)

func (c *fileCopy) pull(ctx context.Context) error {
	if c.local == "-" {
		return c.a.shell(ctx, c.container, nil, c.a.out, pullScript, c.remote)
	}
	to := c.local
	if st, err := os.Stat(to); c.recursive || strings.HasSuffix(to, "/") || err == nil && st.IsDir() {
		to = filepath.Join(to, path.Base(path.Clean(c.remote)))
	}
	if c.recursive {
		return c.pullDir(ctx, to)
	}
	if target, err := filepath.EvalSymlinks(to); err == nil {
		to = target
	}
	mode := os.FileMode(0o600) // it may be a secret
	if st, err := os.Stat(to); err == nil && !st.Mode().IsRegular() {
		return cli.Errorf(cli.Usage, "%s is not a regular file; give - to write to standard output", to)
	} else if err == nil {
		mode = st.Mode().Perm()
	}
	f, err := os.CreateTemp(filepath.Dir(to), ".pull-")
	if err != nil {
		return cli.Errorf(cli.Usage, "%v", err)
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if err := c.a.shell(ctx, c.container, nil, f, pullScript, c.remote); err != nil {
		return err
	}
	if err := errors.Join(f.Chmod(mode), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), to)
}

func (c *fileCopy) pullDir(ctx context.Context, to string) error {
	if _, err := os.Lstat(to); err == nil {
		return cli.Errorf(cli.Conflict, "%s exists; remove it, or give another directory", to)
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return cli.Errorf(cli.Usage, "%v", err)
	}
	temp, err := os.MkdirTemp(filepath.Dir(to), ".pull-")
	if err != nil {
		return cli.Errorf(cli.Usage, "%v", err)
	}
	defer os.RemoveAll(temp)
	r, w := io.Pipe()
	extracted := make(chan error, 1)
	go func() {
		err := rootfs.Extract(r, temp)
		r.CloseWithError(err)
		extracted <- err
	}()
	err = c.a.shell(ctx, c.container, nil, w, existsScript+`tar -cf - -C "$1" .`, c.remote)
	w.Close()
	if err = cmp.Or(err, <-extracted); err != nil {
		return err
	}
	return os.Rename(temp, to)
}
