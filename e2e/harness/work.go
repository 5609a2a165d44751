package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/workload"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Work makes a small container whose program notices when it was not where it was (e2e/workload), on a node, starts it, and has a client ask it
// for as long as life does. args are more parameters of `create`.
func (c *Cluster) Work(ctx, life context.Context, name, ip, on string, args ...string) (ctid string, asks *workload.Client, err error) {
	ct, err := c.StartWork(ctx, name, on, append([]string{"--ipadd", ip + "/16"}, args...)...)
	if err != nil {
		return "", nil, err
	}
	asks = workload.Run(life, func(ctx context.Context) (net.Conn, error) {
		return c.Lab.DialFrom(ctx, lab.ClientHost, net.JoinHostPort(ip, workload.Port))
	})
	if err := asks.Answer(ctx); err != nil {
		return "", nil, fmt.Errorf("%s: %w", name, err)
	}
	return ct.CTID, asks, nil
}

// StartWork is [Cluster.Work] without an address or a client.
func (c *Cluster) StartWork(ctx context.Context, name, on string, args ...string) (ct cluster.Container, err error) {
	create := []string{"create", name, "--ostemplate", "busybox", "--on", on, "--ram", "64M", "--diskspace", "64M", "--init", "/vzwork"}
	if _, err := c.Must(ctx, append(create, args...)...); err != nil {
		return ct, err
	}
	if ct, err = c.Container(ctx, name); err != nil {
		return ct, err
	}
	root := c.Lab.DiskPath(on, "private/"+ct.CTID)
	if ct.Spec.Storage != "" {
		root = c.Lab.SharedPath(ct.CTID + "/root")
	}
	if err := c.install(root); err != nil {
		return ct, err
	}
	if _, err := c.Must(ctx, "start", name); err != nil {
		return ct, err
	}
	return ct, nil
}

// install puts the program into a container's root, before its first start.
func (c *Cluster) install(root string) error {
	program, err := os.ReadFile(filepath.Join(c.bin, "vzwork"))
	if err != nil {
		return err
	}
	f, err := os.OpenFile(filepath.Join(root, "vzwork"), os.O_CREATE|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	_, err = f.Write(program)
	return errors.Join(err, f.Sync(), f.Close())
}
