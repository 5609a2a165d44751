package guest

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
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/internal/frontend/rootfs"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
)

// fileCopy is one copy between this machine and a container.
type fileCopy struct {
	a                        *app.Invocation
	api                      *client.Client
	container, remote, local string
	recursive                bool
	mode, owner              string
}

func FileCommand(a *app.Invocation) *cobra.Command {
	c := &fileCopy{a: a}
	push := &cobra.Command{
		Use:   "push FILE|- CTID:PATH",
		Short: "copy a file into a running container",
		Long: `copy a file into a running container. It replaces PATH only when the transfer is complete. If PATH is a directory or ends in /, the file goes into it.
An existing file keeps its owner and mode; a new one is root's, with the local file's mode. Missing directories are created.`,
		Example: "  vzctl-cluster file push nginx.conf web1:/etc/nginx/\n  vzctl-cluster file push -r site web1:/var/www",
		Args:    remoteOperands(c, "FILE", "CTID:PATH"),
		RunE:    func(cmd *cobra.Command, _ []string) error { return c.run(cmd.Context(), c.push) },
	}
	push.Flags().Var(app.Matching("OCTAL", `^0?[0-7]{3,4}$`, &c.mode), "mode", "the file's mode, such as 640")
	push.Flags().Var(app.Matching("USER[:GROUP]", `^\w[\w.-]*(:\w[\w.-]*)?$`, &c.owner), "owner", "the file's owner in the container")
	pull := &cobra.Command{
		Use:     "pull CTID:PATH FILE|-",
		Short:   "copy a file out of a running container",
		Long:    "copy a file out of a running container. It replaces FILE only when the transfer is complete. If FILE is a directory, the file goes into it.",
		Example: "  vzctl-cluster file pull web1:/var/log/syslog .",
		Args:    remoteOperands(c, "CTID:PATH", "FILE"),
		RunE:    func(cmd *cobra.Command, _ []string) error { return c.run(cmd.Context(), c.pull) },
	}
	for _, cmd := range []*cobra.Command{push, pull} {
		cmd.Flags().BoolVarP(&c.recursive, "recursive", "r", false, "copy a directory into the given one, with the container's tar")
	}
	push.MarkFlagsMutuallyExclusive("recursive", "mode")
	push.MarkFlagsMutuallyExclusive("recursive", "owner")
	return app.Parent("file", "copy files into and out of containers",
		push, pull)
}

// remoteRE matches CTID:/PATH, and CTID/PATH as Incus writes it.
var remoteRE = regexp.MustCompile(`(?s)^([a-z0-9-]+):?(/.*)$`)

func remoteOperands(c *fileCopy, names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := app.Operands(names...)(cmd, args); err != nil {
			return err
		}
		remote := args[0]
		if c.local = args[1]; names[0] == "FILE" {
			c.local, remote = args[0], args[1]
		}
		m := remoteRE.FindStringSubmatch(remote)
		if m == nil {
			return app.Hinted(cmd, fmt.Sprintf("%q is not a container and an absolute path, such as web1:/etc/motd", remote))
		}
		c.container, c.remote = m[1], m[2]
		if c.local == "-" && (c.recursive || c.a.JSON && names[1] == "FILE") {
			return app.Hinted(cmd, "- cannot be combined with -r or, as the destination, with -j")
		}
		return nil
	}
}

func (c *fileCopy) run(ctx context.Context, transfer func(context.Context) error) (err error) {
	c.api = c.a.API()
	if err = transfer(ctx); err != nil || !c.a.JSON {
		return err
	}
	return c.a.Document(map[string]string{"container": c.container, "path": c.remote, "local": c.local})
}

// maxPipe is how much of a pipe is pushed, in bytes: its size must be known beforehand.
const maxPipe = 256 << 20

func readPipe(in io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(in, maxPipe+1))
	if len(data) > maxPipe {
		return nil, fmt.Errorf("a pipe may hold %d MiB", maxPipe>>20)
	}
	return data, err
}

func (c *fileCopy) push(ctx context.Context) error {
	in, size, mode := c.a.In, int64(-1), os.FileMode(0o644)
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
		data, err := readPipe(in)
		if err != nil {
			return cli.Errorf(cli.Usage, "%s: %v; save it to a file first", c.local, err)
		}
		in, size = bytes.NewReader(data), int64(len(data))
	}
	name := filepath.Base(c.local)
	if c.local == "-" {
		name = "stdin"
	}
	return c.api.PushFile(ctx, c.container, client.File{Path: c.remote, Name: name, Size: size, Mode: c.mode, Owner: c.owner, NewMode: &mode}, in)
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
	err = c.api.PushTree(ctx, c.container, path.Join(c.remote, filepath.Base(dir)), r)
	r.Close()
	if failed := <-written; failed != nil && !errors.Is(failed, io.ErrClosedPipe) {
		return cli.Errorf(cli.Partial, "%s was copied only in part: %v", c.local, failed)
	}
	return err
}

func (c *fileCopy) pull(ctx context.Context) error {
	if c.local == "-" {
		return c.api.PullFile(ctx, c.container, c.remote, c.a.Out)
	}
	to := c.local
	if st, err := os.Stat(to); c.recursive || strings.HasSuffix(to, "/") || err == nil && st.IsDir() {
		to = filepath.Join(to, path.Base(path.Clean(c.remote)))
	}
	if c.recursive {
		return c.pullDir(ctx, to)
	}
	to = followed(to)
	mode := os.FileMode(0o600) // it may be a secret
	if st, err := os.Stat(to); err == nil && !st.Mode().IsRegular() {
		return cli.Errorf(cli.Usage, "%s is not a regular file; give - to write to standard output", to)
	} else if err == nil {
		mode = st.Mode().Perm()
	}
	dir, _ := filepath.Split(to)
	f, err := os.CreateTemp(dir+".", ".pull-")
	if err != nil {
		return cli.Errorf(cli.Usage, "%v", err)
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if err := c.api.PullFile(ctx, c.container, c.remote, f); err != nil {
		return err
	}
	if err := errors.Join(f.Chmod(mode), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), to)
}

// followed returns the file that a symbolic link leads to. Links to directories are left to the kernel: the text of /proc/PID/root names ours.
func followed(name string) string {
	for range 40 { // as the kernel
		target, err := os.Readlink(name)
		if _, dangling := os.Stat(name); err != nil || dangling != nil {
			break
		}
		if dir, _ := filepath.Split(name); !filepath.IsAbs(target) {
			target = dir + target
		}
		name = target
	}
	return name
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
	err = c.api.PullTree(ctx, c.container, c.remote, w)
	w.Close()
	if err = cmp.Or(err, <-extracted); err != nil {
		return err
	}
	return os.Rename(temp, to)
}
