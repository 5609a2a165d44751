package vm

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// guest is a container. Its CTID is the last part of its address.
type guest struct {
	lab      *lab
	ctid, ip string
}

type guestRecord struct {
	cluster.Container
	Usage cluster.Usage
}

// create makes a stopped container on n1.
func (l *lab) create(t *testing.T, ctid, template string, flags ...string) *guest {
	t.Helper()
	g := &guest{l, ctid, "192.0.2." + ctid}
	run(t, append([]string{l.ctl, "create", ctid, "--on=n1", "--ostemplate", template, "--ipadd", g.ip + "/24"}, flags...)...)
	return g
}

const (
	countScript = "#!/bin/sh\nwhile read -r _; do echo :$((n += 1)); done\n"
	countServer = "/bin/busybox nc -ll -p 6379 -e /bin/count"
)

// createCounter seeds a busybox container that answers INCR as Redis does, and logs each clean shutdown in /shutdowns.
func (l *lab) createCounter(ctid string, flags ...string) *guest {
	g := l.create(l.t, ctid, "busybox", flags...)
	g.put("/bin/count", countScript)
	g.put("/etc/inittab", "::respawn:"+countServer+"\n::shutdown:/bin/sh -c 'ping -c 1 "+outsideIP+" && echo clean >>/shutdowns'\n")
	return g
}

// put writes an executable file of a seeded container.
func (g *guest) put(path, content string) {
	root := g.lab.hosts[0].root + "/vz/private/" + g.ctid
	write(g.lab.t, root+path, content, 0o755)
	run(g.lab.t, "chown", "--reference", root, root+path, filepath.Dir(root+path))
}

func (g *guest) record(t *testing.T) guestRecord {
	t.Helper()
	return query[guestRecord](t, g.lab, "show", g.ctid)
}

// hosts returns the container's host and the other one.
func (g *guest) hosts(t *testing.T) (own, other *host) {
	t.Helper()
	node := g.record(t).Node
	i := slices.IndexFunc(g.lab.hosts, func(h *host) bool { return h.name == node })
	return g.lab.hosts[i], g.lab.hosts[1-i]
}

// do runs a command of vzctl-cluster on the container.
func (g *guest) do(t *testing.T, verb string, args ...string) string {
	t.Helper()
	return run(t, append([]string{g.lab.ctl, verb, g.ctid}, args...)...)
}

func (g *guest) sh(t *testing.T, script string) string {
	t.Helper()
	return g.do(t, "exec", "--", "sh", "-ec", script)
}

func (g *guest) background(t *testing.T, script string) {
	t.Helper()
	g.sh(t, "setsid sh -c '"+script+"' </dev/null >/dev/null 2>&1 &")
}

// move migrates the container to the other host, and checks that nothing of it stays behind.
func (g *guest) move(t *testing.T, flags ...string) cluster.Migration {
	t.Helper()
	from, to := g.hosts(t)
	m := query[cluster.Migration](t, g.lab, append([]string{"migrate", g.ctid, "--to", to.name}, flags...)...)
	equal(t, "node", g.record(t).Node, to.name)
	from.sh(t, fmt.Sprintf("test ! -e %s; test ! -e /vz/private/%s", g.cgroup(), g.ctid))
	return m
}

func (g *guest) cgroup() string { return delegated + "/" + g.ctid }

// cgroupFile reads a file of the container's cgroup on its host.
func (g *guest) cgroupFile(t *testing.T, name string) string {
	t.Helper()
	h, _ := g.hosts(t)
	return h.sh(t, "cat "+g.cgroup()+"/"+name)
}

// cgroupCount reads one counter of a file such as cpu.stat.
func (g *guest) cgroupCount(t *testing.T, file, key string) int {
	t.Helper()
	fields := strings.Fields(g.cgroupFile(t, file))
	n, err := strconv.Atoi(fields[slices.Index(fields, key)+1])
	must(t, err)
	return n
}

// client increments a counter over one TCP connection, five times a second, and never reconnects.
type client struct {
	net.Conn
	replied chan struct{}
	failed  chan error
}

func (g *guest) connect(t *testing.T) *client {
	t.Helper()
	var conn net.Conn
	eventually(t, g.ctid+" accepts connections", func() bool {
		var err error
		conn, err = net.DialTimeout("tcp", g.ip+":6379", 5*time.Second)
		return err == nil
	})
	return g.lab.countOver(t, conn)
}

func (l *lab) countOver(t *testing.T, conn net.Conn) *client {
	t.Helper()
	c := &client{conn, make(chan struct{}), make(chan error, 1)}
	l.t.Cleanup(func() { c.Close() })
	go func() { c.failed <- c.count() }()
	c.alive(t)
	return c
}

func (c *client) count() error {
	replies := bufio.NewReader(c)
	for n := 1; ; n++ {
		if _, err := io.WriteString(c, "INCR "+c.LocalAddr().String()+"\n"); err != nil {
			return err
		}
		if line, err := replies.ReadString('\n'); err != nil || strings.TrimSpace(line) != fmt.Sprint(":", n) {
			return fmt.Errorf("reply %d is %q (error: %v)", n, line, err)
		}
		select {
		case c.replied <- struct{}{}:
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// alive waits for the reply to a new request. All replies so far were in sequence.
func (c *client) alive(t *testing.T) {
	t.Helper()
	for range 2 {
		select {
		case <-c.replied:
		case err := <-c.failed:
			t.Fatalf("the client's connection: %v", err)
		case <-time.After(stepLimit):
			t.Fatal("the client gets no reply")
		}
	}
}
