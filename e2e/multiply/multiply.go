// Package multiply makes guests that have many of one kind of object, for tests and benchmarks.
package multiply

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

//go:embed testdata/multiply.c
var source string

var program = sync.OnceValues(func() ([]byte, error) {
	dir, err := os.MkdirTemp("", "multiply")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "multiply")
	gcc := exec.Command("gcc", "-static", "-pthread", "-O", "-xc", "-o", file, "-")
	gcc.Stdin = strings.NewReader(source)
	if out, err := gcc.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("gcc: %w: %s", err, out)
	}
	return os.ReadFile(file)
})

// script makes objects of a network namespace with a tool of the host, which reads head, a line for each object, and tail. Without a line it only
// prepares for the program.
type script struct{ tool, head, line, tail string }

const (
	nftTable = "add table ip many\n"
	ipBatch  = "ip -batch -"
)

// In a line, IP is an address and NUMBER a number that no other line has.
var scripts = map[string]script{
	"nft_rules":      {tool: "nft -f -", head: nftTable + "add chain ip many c\n", line: "add rule ip many c ip saddr IP drop"},
	"nft_chains":     {tool: "nft -f -", head: nftTable, line: "add chain ip many cNUMBER"},
	"nft_sets":       {tool: "nft -f -", head: nftTable, line: "add set ip many sNUMBER { type ipv4_addr; }"},
	"nft_tables":     {tool: "nft -f -", line: "add table ip tNUMBER"},
	"nft_elements":   {tool: "nft -f -", head: nftTable + "add set ip many s { type ipv4_addr; }\nadd element ip many s {\n", line: "IP,", tail: "}\n"},
	"ipset_elements": {tool: "ipset restore", head: "create many hash:ip maxelem 16000000\n", line: "add many IP"},
	"legacy_rules":   {tool: "iptables-legacy-restore", head: "*filter\n:many - [0:0]\n", line: "-A many -s IP -j DROP", tail: "COMMIT\n"},
	"flows":          {tool: "nft -f -", head: nftTable + "add chain ip many c { type filter hook output priority 0; }\nadd rule ip many c ct state new\n"},
	"routes":         {tool: ipBatch, line: "route add blackhole IP"},
	"addresses":      {tool: ipBatch, line: "address add IP/32 dev lo"},
	"routing_rules":  {tool: ipBatch, line: "rule add from IP priority NUMBER table 7"},
	"tun_devices":    {tool: ipBatch, line: "tuntap add tunNUMBER mode tun"},
}

// Templates are those of Template.
var Templates = []string{"busybox", "debian-12-systemd"}

// Template is the one for a guest of a kind: only systemd gets cgroups.
func Template(kind string) string {
	if strings.HasPrefix(kind, "cgroup") {
		return Templates[1]
	}
	return Templates[0]
}

// Start creates a container on a node, in which Make can work.
func Start(ctx context.Context, c *harness.Cluster, name, node, template string) error {
	content, err := program()
	if err != nil {
		return err
	}
	if _, err := c.Must(ctx, "create", name, "--ostemplate", template, "--ram", "2G", "--numproc", "30000", "--device", "tun", "--on", node, "--start"); err != nil {
		return err
	}
	r, err := c.CLIInput(ctx, bytes.NewReader(content), "exec", name, "--", "sh", "-c", "cat >/multiply && chmod +x /multiply")
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("install the program: %s", r.Stderr)
	}
	return err
}

// Make gives the container n objects of a kind: one of testdata/multiply.c or of scripts. It can do so once.
func Make(ctx context.Context, c *harness.Cluster, name, kind string, n int) error {
	s, scripted := scripts[kind]
	if scripted {
		if err := s.run(ctx, c, name, n); err != nil || s.line != "" {
			return err
		}
	}
	_, err := c.Must(ctx, "exec", name, "--", "/multiply", kind, strconv.Itoa(n))
	return err
}

func (s script) run(ctx context.Context, c *harness.Cluster, name string, n int) error {
	ct, err := c.Container(ctx, name)
	if err != nil {
		return err
	}
	pids, err := c.Processes(ct.Node, ct.CTID)
	if len(pids) == 0 {
		return fmt.Errorf("%s has no process: %w", name, err)
	}
	input := bytes.NewBufferString(s.head)
	for i := 1; i <= n; i++ {
		line := strings.Replace(s.line, "IP", fmt.Sprintf("10.%d.%d.%d", 128+i>>16, i>>8&255, i&255), 1)
		input.WriteString(strings.Replace(line, "NUMBER", strconv.Itoa(i), 1) + "\n")
	}
	input.WriteString(s.tail)
	tool := exec.CommandContext(ctx, "nsenter", append([]string{"-n", "-t", pids[0]}, strings.Fields(s.tool)...)...)
	tool.Stdin = input
	if out, err := tool.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %.500s", s.tool, err, out)
	}
	return nil
}
