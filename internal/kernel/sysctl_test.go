package kernel

import (
	"encoding/binary"
	"fmt"
	"os"
	"runtime"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestSysctls(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	runtime.LockOSThread() // the thread ends with the test
	check(t, unix.Unshare(unix.CLONE_NEWNET))
	const dir = "/proc/sys/net/"
	watch := func(names ...string) *Sysctls {
		var files []Sysctl
		for _, name := range names {
			fd, err := unix.Open(dir+name, unix.O_RDONLY, 0)
			check(t, err)
			t.Cleanup(func() { unix.Close(fd) })
			text, err := os.ReadFile(dir + name)
			check(t, err)
			if files = append(files, Sysctl{fd, string(text)}); name == "ipv4/tcp_retries2" {
				files[len(files)-1].Text = "99\n" // as if it had been changed back since the read
			}
		}
		s, err := WatchSysctls(files)
		check(t, err)
		return s
	}
	s := watch("core/somaxconn", "ipv4/tcp_rmem", "ipv4/ip_default_ttl", "ipv6/conf/lo/forwarding", "ipv4/tcp_congestion_control", "ipv4/tcp_retries2")
	want := []bool{true, true, true, true, false, false}
	verify := func(after string) {
		t.Helper()
		if got := s.Verify(); !slices.Equal(got, want) {
			t.Errorf("after %s: %v, want %v", after, got, want)
		}
	}
	verify("nothing")
	for i, change := range [][2]string{{"core/somaxconn", "77"}, {"ipv4/tcp_rmem", "4096 131072 999999"}, {"ipv4/ip_default_ttl", "9"}, {"ipv6/conf/all/forwarding", "1"}} {
		check(t, os.WriteFile(dir+change[0], []byte(change[1]), 0))
		want[i] = false
		verify(change[0])
	}

	device := &netlink.Veth{LinkAttrs: netlink.NewLinkAttrs(), PeerName: "peer"}
	device.Name, want = "eth0", nil
	check(t, netlink.LinkAdd(device))
	s = watch("ipv6/conf/eth0/forwarding")
	check(t, netlink.LinkSetMTU(device, 1000)) // too small for IPv6
	check(t, netlink.LinkSetMTU(device, 1500))
	verify("a table in the place of another")

	if _, err := WatchSysctls([]Sysctl{{FD: -1}}); err == nil {
		t.Error("it watches a closed descriptor")
	}
}

func FuzzSpells(f *testing.F) {
	f.Add(int32(-1), int32(7), "-1\t7\n")
	f.Add(int32(0), int32(0), "")
	f.Fuzz(func(t *testing.T, a, b int32, other string) {
		variable := binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, uint32(a)), uint32(b))
		if !spells(variable, fmt.Sprintf("%d\t%d\n", a, b)) || spells(variable, fmt.Sprintf("%d\t%d\n", a, b^1)) {
			t.Errorf("%d and %d are misread", a, b)
		}
		if spells(variable, other) {
			if variable[7]++; spells(variable, other) {
				t.Errorf("%q spells two values", other)
			}
		}
	})
}
