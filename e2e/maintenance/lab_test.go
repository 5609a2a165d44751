package maintenance

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/workload"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// site is a lab of three nodes. Its first master has a host of its own.
type site struct {
	*harness.Cluster
	ctx     context.Context
	clients []*workload.Client
	probes  []*harness.Probe
}

func newSite(t *testing.T, name string) *site {
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	t.Cleanup(cancel)
	return &site{Cluster: harness.Suite{Lab: lab.Config{Name: name, Masters: 1, Nodes: 3, Unlike: true}, Templates: []string{"busybox"}}.Start(t), ctx: ctx}
}

func (s *site) addMasters(t *testing.T, on ...string) {
	hosts, err := s.Lab.Hosts()
	harness.Check(t, err)
	first := hosts[slices.IndexFunc(hosts, func(h lab.Host) bool { return h.Kind == lab.RoleMaster })]
	boots := map[string]string{}
	for _, h := range hosts {
		if !slices.Contains(on, h.Name) {
			continue
		}
		token, err := s.Must(s.ctx, "master", "token")
		harness.Check(t, err)
		harness.Check(t, os.WriteFile(s.Lab.DiskPath(h.Name, "master.token"), []byte(token), 0o600))
		_, err = s.Lab.Exec(s.ctx, h.Name, "sync", "-f", "/vz")
		harness.Check(t, err)
		argv := []string{s.program("vzmaster"), "--id", "m-" + h.Name, "--data-dir", "/vz/master", "--identity-dir", "/vz/master-identity",
			"--token-file", "/vz/master.token", "--join", fmt.Sprint(first.IP, ":", lab.MasterAPIPort),
			"--listen", fmt.Sprint(h.IP, ":", lab.MasterAPIPort), "--raft-listen", fmt.Sprint(h.IP, ":", lab.MasterRaftPort)}
		boots[h.Name] = s.node(t, h.Name).BootID
		harness.Check(t, s.Lab.Poweroff(h.Name))
		harness.Check(t, s.Lab.SetDaemons(h.Name, append(h.Daemons, lab.Daemon{Role: lab.RoleMaster, Argv: argv})...))
		harness.Check(t, s.Lab.Start(h.Name))
	}
	s.awaitMasters(t)
	for name, boot := range boots {
		s.awaitBoot(t, name, boot)
	}
}

// awaitBoot waits until the masters have accepted a later boot of the node. Until then its record is online or unknown by the earlier one.
func (s *site) awaitBoot(t *testing.T, name, earlier string) {
	s.await(t, "the boot of "+name, func() bool {
		n := s.node(t, name)
		return n.BootID != earlier && n.State == cluster.NodeOnline
	})
}

func (s *site) awaitMasters(t *testing.T) {
	s.await(t, "three voters", func() bool {
		var masters []cluster.MasterInfo
		return s.JSON(s.ctx, &masters, "master", "list") == nil && len(masters) == 3 &&
			!slices.ContainsFunc(masters, func(m cluster.MasterInfo) bool {
				return !m.Voter || m.State == nil || m.State.Leader == "" || m.Lag > 0
			})
	})
}

func (s *site) program(name string) string { return filepath.Join(filepath.Dir(s.Program()), name) }

// populate puts 12 containers on n1: two with systemd and Redis, two that count requests, seven idle ones and a stopped one.
func (s *site) populate(t *testing.T) {
	const small = " --on n1 --cpus 0.1 --ram 32M --diskspace 64M --ostemplate busybox"
	for i := 1; i <= 2; i++ {
		r, err := s.RedisFrom(s.ctx, "debian-12-systemd", fmt.Sprint("redis", i), fmt.Sprint("10.77.1.", i), "n1", 8, "--diskspace", "1G")
		harness.Check(t, err)
		s.systemdRuns(t, r.Name)
		p, err := r.Probe(s.ctx)
		harness.Check(t, err)
		t.Cleanup(p.Kill)
		_, client, err := s.Work(s.ctx, s.ctx, fmt.Sprint("app", i), fmt.Sprint("10.77.1.", 10+i), "n1")
		harness.Check(t, err)
		s.probes, s.clients = append(s.probes, p), append(s.clients, client)
	}
	s.run(t, 0, "create idle --count 7 --start"+small)
	s.run(t, 0, "create archive"+small)
}

func (s *site) systemdRuns(t *testing.T, name string) {
	s.run(t, 0, "exec "+name+" -- systemctl is-system-running --wait")
}

// run runs the CLI with the words of line and args, expects an exit code, and returns all that it printed.
func (s *site) run(t *testing.T, exit int, line string, args ...string) string {
	t.Helper()
	args = append(strings.Fields(line), args...)
	r, err := s.CLI(s.ctx, args...)
	harness.Check(t, err)
	t.Logf("$ vzctl-cluster %s\n%s%s", strings.Join(args, " "), r.Stderr, r.Stdout)
	if r.Code != exit {
		t.Fatalf("exit code %d, want %d", r.Code, exit)
	}
	return r.Stderr + r.Stdout
}

// background starts the CLI with its input held open, and returns when it has printed marker. wait returns the rest of its output.
func (s *site) background(t *testing.T, marker string, args ...string) (cmd *exec.Cmd, wait func() string) {
	env, err := s.Lab.Environ()
	harness.Check(t, err)
	cmd = exec.CommandContext(s.ctx, s.Program(), args...)
	_, err = cmd.StdinPipe()
	harness.Check(t, err)
	pipe, err := cmd.StdoutPipe()
	harness.Check(t, err)
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), cmd.Stdout
	harness.Check(t, cmd.Start())
	out := bufio.NewReader(pipe)
	for seen := ""; !strings.Contains(seen, marker); {
		b, err := out.ReadByte()
		if seen += string(b); err != nil {
			t.Fatalf("%v ended with %q", args, seen)
		}
	}
	return cmd, func() string {
		rest, err := io.ReadAll(out)
		harness.Check(t, err)
		_ = cmd.Wait() // the caller checks the exit code
		return string(rest)
	}
}

func (s *site) await(t *testing.T, what string, reached func() bool) {
	t.Helper()
	harness.Check(t, harness.Poll(s.ctx, what, 2*time.Minute, func() error {
		if !reached() {
			return errors.New("not reached")
		}
		return nil
	}))
}

func (s *site) node(t *testing.T, name string) (n cluster.Node) {
	harness.Check(t, s.JSON(s.ctx, &n, "node", "show", name))
	return n
}

func (s *site) leader(t *testing.T) string {
	var st cluster.Status
	harness.Check(t, s.JSON(s.ctx, &st, "status"))
	return st.Leader
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("no %q in:\n%s", part, text)
		}
	}
}
