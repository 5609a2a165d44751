package imports

import (
	"cmp"
	"context"
	"io"
	"os"

	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/templates"
	"github.com/vzcluster/vzcluster/internal/frontend/rootfs"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// hostAccounts name the files with the accounts of the host that has made an archive.
type hostAccounts struct{ passwd, group string }

func (h *hostAccounts) register(f *pflag.FlagSet) {
	f.StringVar(&h.passwd, "host-passwd", "", "a copy of /etc/passwd of the host that made the archive, as a `FILE`, if its ACLs name users without their IDs")
	f.StringVar(&h.group, "host-group", "", "a copy of that host's /etc/group, as a `FILE`")
}

// open finds the root of a container in a source.
func (h hostAccounts) open(ctx context.Context, a *app.Invocation, source string) (*rootfs.Root, error) {
	passwd, err := readAccounts(h.passwd)
	group, groupErr := readAccounts(h.group)
	if err = cmp.Or(err, groupErr); err != nil {
		return nil, cli.Errorf(cli.Usage, "%v", err)
	}
	return templates.OpenRoot(ctx, a, source, rootfs.Options{Limit: cluster.MaxBytes, Passwd: passwd, Group: group})
}

func readAccounts(file string) (string, error) {
	if file == "" {
		return "", nil
	}
	f, err := os.Open(file)
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, rootfs.MaxAccounts+1))
	if len(text) > rootfs.MaxAccounts {
		return "", cli.Errorf(cli.Usage, "%s has more than %d MiB; give only the accounts that ACLs name", file, rootfs.MaxAccounts>>20)
	}
	return string(text), err
}
