package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// copyFlags say how a restored or cloned container differs from its original.
type copyFlags struct {
	specFlags
	on, storage string
	start       bool
}

func (a *app) registerCopy(cmd *cobra.Command, c *copyFlags) {
	f := cmd.Flags()
	c.register(f)
	c.registerDetach(f)
	f.Lookup("ipadd").Usage = "an address of eth0 instead of the original's, or auto; can be repeated"
	f.Var(&param{typ: "ethN|all", set: c.netifDel}, "netif-del", "leave out one of the original's interfaces eth1 to eth7, or all of them; can be repeated")
	f.StringVar(&c.storage, "storage", "", "the shared storage `NAME` to create it on; none: its node's own disk")
	f.StringVar(&c.on, "on", "", "the `NODE` to create it on (default: the cluster chooses)")
	f.BoolVar(&c.start, "start", false, "start it, too")
	a.completeNodeFlag(cmd, "on")
}

// apply returns the original's spec with the given parameters, as JSON.
func (c *copyFlags) apply(spec cluster.Spec, name string) (body []byte, err error) {
	if len(c.add) > 0 {
		spec.Net.Addresses = c.add
	}
	if e, ok := c.interfaceEdit(); ok {
		if spec, err = spec.Edit(e); err != nil {
			return nil, usage(err)
		}
	}
	if spec.Storage = cmp.Or(c.storage, spec.Storage); c.storage == "none" {
		spec.Storage, spec.HA = "", spec.HA && spec.Replica != ""
	} else if c.storage != "" {
		spec = spec.WithoutReplica()
	}
	if c.storage != "" {
		spec.Volumes = spec.OnStorage(spec.Storage).Volumes
	}
	if len(c.fields) > 0 {
		if spec, err = spec.Take(c.spec, c.fields); err != nil {
			return nil, usage(err)
		}
	}
	if spec, err = c.attach.apply(spec); err != nil {
		return nil, err
	}
	if err := cmp.Or(checkCreate(name, c.on, spec), c.logins.validate()); err != nil {
		return nil, err
	}
	return json.Marshal(spec)
}

// finishCopy warns of what a new container's files lack, and sets it up.
func (a *app) finishCopy(ctx context.Context, c *copyFlags, d containerDoc) (containerDoc, error) {
	a.warnOmitted(d)
	return a.setUpCopy(ctx, c, d)
}

// setUpCopy gives a container that was just made its name and logins, and starts it if asked to.
func (a *app) setUpCopy(ctx context.Context, c *copyFlags, d containerDoc) (containerDoc, error) {
	o, made := order{wait: orderWait}, fmt.Sprintf("container %s was created on %s", cli.Title(&d.Container), d.Node)
	if node := c.spec.Replica; node != "" && node != d.Spec.Replica {
		a.warn("node %s cannot take its replica, so it has --replica auto", node)
	}
	var err error
	if c.name != "" && c.name != d.Name {
		rename := &vzpb.SetContainerRequest{OpKey: newKey(), Name: d.CTID, SpecJson: []byte("{}"), Rename: c.name}
		if d, err = submitFor(ctx, a, vzpb.ClusterClient.SetContainer, rename); err != nil {
			return d, partly(err, made+" but not named", rename.OpKey)
		}
	}
	if c.start {
		if d, err = a.start(ctx, &o, d.CTID); err != nil {
			return d, partly(err, made+" but not started", o.key())
		}
	}
	if err := a.setLogins(ctx, d, &c.logins); err != nil {
		return d, partly(err, made+", but its logins were not set", "")
	}
	return d, nil
}

func (a *app) restoreBackupCommand() *cobra.Command {
	var c copyFlags
	var as string
	var stored storedFlags
	cmd := &cobra.Command{
		Use:   "restore-backup FILE | --repository NAME CTID [--at TIME] [--replace | --as CTID|NAME] [parameters]",
		Short: "create a container from a backup, of this cluster or another",
		Long: `create a container from a backup, of this cluster or another; - reads it from stdin. It gets the CTID, name, addresses and parameters that it
had, except those that are given, and is stopped unless --start. Beside the original, give --as and --ipadd.
If the archive turns out to be truncated or edited, nothing remains of the new container.

With --repository a node reads the newest backup of CTID, which may be a name, and the new container gets its backup schedule too.
--replace gives the files to the existing container instead, which keeps its parameters, snapshots and schedule. It runs on until the backup is
unpacked and verified, and then boots. On a terminal you are asked first, unless --yes.`,
		Example: "  vzctl-cluster restore-backup web1.tar.zst --as web2 --ipadd 10.0.0.6/24 --start\n" +
			"  vzctl-cluster restore-backup --repository offsite web1 --at '2026-03-01 12:00' --replace",
		Args: func(cmd *cobra.Command, args []string) error {
			if stored.query.Repository != "" {
				return operands("CTID")(cmd, args)
			}
			return operands("FILE")(cmd, args)
		},
		RunE: runE(func(cmd *cobra.Command, args []string) error {
			if stored.query.Repository != "" {
				stored.query.Name = args[0]
				return a.restoreStored(cmd, &stored, &c, as)
			}
			if i := slices.IndexFunc(storedFlagNames, cmd.Flags().Changed); i >= 0 {
				return hinted(cmd, "--"+storedFlagNames[i]+" needs the name of a --repository")
			}
			d, err := a.restoreBackup(cmd.Context(), &c, args[0], as)
			if err == nil {
				d, err = a.finishCopy(cmd.Context(), &c, d)
			}
			if err != nil {
				return err
			}
			return a.result(d, "container %s was restored and is %s on %s", cli.Title(&d.Container), d.State, d.Node)
		}),
	}
	cmd.Flags().StringVar(&as, "as", "", "its new `CTID|NAME`")
	a.registerCopy(cmd, &c)
	stored.register(cmd.Flags())
	return cmd
}

// restoredSpec returns the parameters of a container that is made from an archive, as JSON.
func (a *app) restoredSpec(c *copyFlags, m backup.Manifest, as string) ([]byte, error) {
	if m.Spec.Privileged {
		a.warn("the archive says that the container is privileged: its files will run as root of the node. Whoever could write the archive has chosen them")
	}
	if kept, _ := c.attach.apply(m.Spec); m.Spec.UsesHost() && kept.UsesHost() {
		a.warn("the archive gives the container bind mounts or devices of its node; check them with 'show'. Whoever could write the archive has chosen them")
	}
	return c.apply(m.RestoredSpec(as != ""), cmp.Or(as, m.Name, m.CTID))
}

func (a *app) restoreBackup(ctx context.Context, c *copyFlags, file, as string) (d containerDoc, err error) {
	in, size := a.in, uint64(0)
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return d, cli.Errorf(cli.Usage, "%v", err)
		}
		defer f.Close()
		if fi, err := f.Stat(); err == nil && fi.Mode().IsRegular() {
			size = uint64(fi.Size())
		}
		in = f
	}
	var head bytes.Buffer
	archive, err := backup.NewReader(io.TeeReader(in, &head))
	if err != nil {
		return d, cli.Errorf(cli.Usage, "%s: %v", file, err)
	}
	archive.Close()
	m := archive.Manifest
	h := &vzpb.RestoreBackupRequest_Header{OpKey: newKey(), Name: cmp.Or(as, m.Name, m.CTID), On: c.on}
	if as == "" && m.Name != "" {
		h.Ctid = m.CTID
	}
	if h.SpecJson, err = a.restoredSpec(c, m, as); err != nil {
		return d, err
	}
	resp, err := a.sendBackup(ctx, h, io.MultiReader(&head, in), size)
	if err != nil {
		e := cli.AsError(err)
		if as == "" && strings.Contains(e.Message, "exists already") {
			e.Message += " with --as"
		}
		return d, e
	}
	return containerOf(resp)
}

func (a *app) sendBackup(ctx context.Context, h *vzpb.RestoreBackupRequest_Header, in io.Reader, size uint64) (*vzpb.ContainerResponse, error) {
	stub, err := a.connect(ctx)
	if err != nil {
		return nil, err
	}
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := stub.RestoreBackup(call)
	if err != nil {
		return nil, streamError(ctx, err)
	}
	m := a.newMeter()
	defer m.close()
	progress := &vzpb.Progress{What: "sending the archive", TotalBytes: size}
	next := &vzpb.RestoreBackupRequest{Part: &vzpb.RestoreBackupRequest_Header_{Header: h}}
	for stream.Send(next) == nil { // else CloseAndRecv says why
		buf := make([]byte, 256<<10)
		n, err := io.ReadAtLeast(in, buf, 1)
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, cli.Errorf(cli.Conflict, "nothing was restored: %v", err)
		}
		if progress.DoneBytes += uint64(n); size > 0 || progress.DoneBytes >= 1<<20 { // the first bytes of a stream say nothing
			m.show(progress)
		}
		next = &vzpb.RestoreBackupRequest{Part: &vzpb.RestoreBackupRequest_Data{Data: buf[:n]}}
	}
	resp, err := stream.CloseAndRecv()
	if err != nil {
		return nil, streamError(ctx, err)
	}
	return resp, nil
}
