package harness

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/vzcluster/vzcluster/e2e/lab"
)

// Residue tells what a host has besides the containers that it owns: whatever a migration or an order makes has to be gone when it is over.
func (c *Cluster) Residue(host string, owns ...string) error {
	hosts, err := c.Lab.Hosts()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(hosts, func(h lab.Host) bool { return h.Name == host })
	if i < 0 || hosts[i].Pid == 0 {
		return fmt.Errorf("host %s is off", host)
	}
	var left []string
	root := fmt.Sprintf("/proc/%d/root", hosts[i].Pid)
	records := slices.Clone(owns)
	for n, ctid := range owns {
		records[n] = ctid + ".json"
	}
	for _, look := range []struct {
		dir  string
		want []string
	}{
		{"/vz/lib/migrations", nil}, {"/vz/private/.staging", nil}, {"/vz/private/.retired", nil}, {"/vz/private", owns}, {"/vz/conf", records},
		{"/vz/root", owns}, {"/run/vzcluster/images", nil}, {"/run/vzcluster/criu", nil}, {"/run/vzcluster/runc", owns}, {"/run/vzcluster/dev", owns}, {"/run/vzcluster/enter", owns},
		{"/sys/fs/cgroup/freezer" + c.Lab.CgroupParent(host), owns}, {"/sys/fs/cgroup" + c.Lab.CgroupParent(host), owns},
	} {
		names, err := subjects(filepath.Join(root, look.dir))
		if err != nil {
			return err
		}
		for _, n := range names {
			if !slices.Contains(look.want, n) {
				left = append(left, filepath.Join(look.dir, n))
			}
		}
	}
	links, err := containerLinks(hosts[i].Pid)
	if err != nil {
		return err
	}
	for _, l := range links {
		if !slices.Contains(owns, strings.TrimPrefix(l, "vz")) {
			left = append(left, "device "+l)
		}
	}
	left = append(left, dumpers(hosts[i].Pid)...)
	if len(left) > 0 {
		return fmt.Errorf("%s has %s", host, strings.Join(left, ", "))
	}
	return nil
}

// subjects lists a directory but for what is not about one container: hidden files and those of a cgroup.
func subjects(dir string) ([]string, error) {
	es, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var names []string
	for _, e := range es {
		cgroup := strings.Contains(dir, "/sys/fs/cgroup")
		if !strings.HasPrefix(e.Name(), ".") && (!cgroup || e.IsDir()) {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// containerLinks lists the host's devices that belong to containers: ends of pairs and frame holders.
func containerLinks(pid int) ([]string, error) {
	ns, err := netns.GetFromPid(pid)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	h, err := netlink.NewHandleAt(ns)
	if err != nil {
		return nil, err
	}
	defer h.Close()
	links, err := h.LinkList()
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, err
	}
	var names []string
	for _, l := range links {
		n := l.Attrs().Name
		if len(n) > 2 && (n[:2] == "vz" || n[:2] == "vh") && n[2] >= '0' && n[2] <= '9' {
			names = append(names, n)
		}
	}
	return names, nil
}

// dumpers lists the processes of CRIU on a host.
func dumpers(pid int) (out []string) {
	own, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/pid", pid))
	procs, _ := filepath.Glob("/proc/[0-9]*/comm")
	for _, p := range procs {
		comm, err := os.ReadFile(p)
		if err != nil || !strings.Contains(string(comm), "criu") {
			continue
		}
		if ns, _ := os.Readlink(filepath.Join(filepath.Dir(p), "ns/pid")); ns == own {
			out = append(out, "process criu")
		}
	}
	return out
}
