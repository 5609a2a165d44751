package switching

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// The commands in the table of docs/switching.md work in their order. e2e/pull has those that need an image server.
func TestTableOfPctCommands(t *testing.T) {
	text, err := os.ReadFile("../../docs/switching.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(text), "| `pct` | `vzctl-cluster` |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	local := strings.NewReplacer("TEMPLATE", "busybox --on n1", "192.0.2.5/24", "10.77.1.60/16")
	steps := []step{{`echo text >FILE`, 0, `^$`}}
	for row := range strings.Lines(table) {
		for _, m := range regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(strings.Split(row, "|")[2], -1) {
			if !strings.Contains(m[1], "images:") {
				steps = append(steps, step{"vzctl-cluster " + local.Replace(m[1]), 0, ``})
			}
		}
	}
	play(t, append(steps,
		step{`vzctl-cluster start 101 >/dev/null && vzctl exec 101 cat /root/FILE`, 0, `text$`},
		step{`vzctl-cluster destroy 101 --force && vzctl-cluster destroy 102 --force`, 0, `gone.*gone`}))
}

// asInstalled has the steps of a test use a cluster as vzcluster-setup leaves it: without bridges, and with the overlay main.
func asInstalled(t *testing.T) {
	installed := harness.Suite{Lab: lab.Config{Name: "switching-main", Masters: 1, Nodes: 2, NodeArgs: []string{"--bridge", "none"}}}.Start(t)
	own, err := environ(installed)
	harness.Check(t, err)
	usual := env
	env = own
	t.Cleanup(func() { env = usual })
	play(t, []step{{`vzctl-cluster network create main --driver vxlan --subnet 10.213.0.0/16 --gateway 10.213.0.1 --range 10.213.128.1-10.213.255.254 --nat --nat-address 10.77.0.250 &&
		vzctl-cluster network default main`, 0, ``}})
}

// The page's first commands work on the installation of the README, and the LAN then reaches the container.
func TestGuideOnTheDefaultInstallation(t *testing.T) {
	asInstalled(t)
	blocks, err := harness.Blocks("../../docs/switching.md")
	harness.Check(t, err)
	const (
		reach  = `... vzlab exec client -- timeout 2 bash -c 'exec 3<>/dev/tcp/10.77.0.250/80; printf "GET / HTTP/1.0\r\n\r\n" >&3; cat <&3'`
		net0   = unprivileged + `'onboot: 1' 'net0: name=eth0,bridge=vmbr0,`
		pooled = `vzctl exec shop 'ip -o -4 address show eth0; ip route' && vzctl-cluster verify && ` + destroyShop
		inPool = `inet 10.213.128.[0-9]+/16[^\n]*\ndefault via 10.213.0.1[^\n]*\n10.213.0.0/16[^\n]*\n.*no problems.*gone`
	)
	play(t, []step{
		{busyboxRoot + ` && ` + dump(net0+`ip=dhcp'`), 0, `^$`},
		{"set -e\n" + blocks[0].Text + blocks[1].Text, 0, `joins the network "main".*no DHCP.*would be imported.*is running on n1.*n2`},
		{"set -e\n" + blocks[2].Text, 0, ``},
		{reach, 0, `It works`},
		{`vzctl-cluster show 101 -j | jq .spec.onboot && grep onboot pct.conf && ` + pooled, 0, `^true\nonboot: 0\n.*` + inPool},

		{dump(net0 + `ip=192.168.1.5/24,gw=192.168.1.1,ip6=2001:db8::5/64,gw6=2001:db8::1'`), 0, `^$`},
		{importDump, 2, `192.168.1.5/24, which is not in the network main .*give --ipadd auto.*--network lan`},
		{importDump + `--ipadd auto && ` + pooled, 0, `left the subnet.*` + inPool},
		{`vzctl-cluster network create lan --driver bridged --bridge vzbr0 && ` + dump(net0+`ip=10.77.1.61/16,gw=10.77.0.1'`) + ` >/dev/null`, 0, ``},
		{importDump + `--network lan && vzlab exec client -- timeout 5 bash -c '</dev/tcp/10.77.1.61/80' && ` + destroyShop, 0, `gone`},

		{`printf '%s\n' 'config: {}' 'devices:' '  root: {type: disk, path: /}' '  eth0: {type: nic, network: incusbr0}' >incus.yaml`, 0, `^$`},
		{`vzctl-cluster import root --conf incus.yaml --as shop && ` + pooled, 0, `no DHCP.*` + inPool},
		{`echo IP_ADDRESS=192.168.1.5 >305.conf && vzctl-cluster import-openvz --conf 305.conf --private root`, 2, `not in the network main .*give --ipadd auto`},
		{`vzctl-cluster import-openvz --conf 305.conf --private root --name shop --ipadd auto && ` + pooled, 0, inPool},
	})
}
