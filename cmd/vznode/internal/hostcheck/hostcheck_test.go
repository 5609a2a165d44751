package hostcheck

import (
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"
)

func healthyHost() fstest.MapFS {
	root := fstest.MapFS{}
	for path, content := range map[string]string{
		"proc/sys/kernel/osrelease": "6.12.9-amd64", "proc/sys/kernel/ns_last_pid": "7", "proc/sys/vm/unprivileged_userfaultfd": "1",
		"proc/swaps": "Filename", "sys/fs/cgroup/cgroup.controllers": "cpuset cpu io memory pids",
		"sys/class/net/br/flags": "0x1003", "sys/class/net/br/bridge/stp_state": "0", "sys/class/net/br/addr_assign_type": "3",
		"sys/class/net/br/brif/eth0": "", "sys/class/net/br/brif/vz101": "",
	} {
		root[path] = &fstest.MapFile{Data: []byte(content + "\n")}
	}
	for _, kind := range strings.Fields("user mnt pid net ipc uts cgroup time") {
		root["proc/self/ns/"+kind] = &fstest.MapFile{}
	}
	return root
}

func TestEachFaultNamesItsRemedy(t *testing.T) {
	br := func(root fs.FS) Result { return bridge(root, "br") }
	for _, tc := range []struct {
		check         func(fs.FS) Result
		path, content string // no content: the file is missing
		status        Status
		remedy        string
	}{
		{kernel, "proc/sys/kernel/osrelease", "5.15.0", Warn, "6.1"},
		{kernel, "proc/sys/kernel/ns_last_pid", "", Fail, "stock kernel"},
		{namespaces, "proc/self/ns/time", "", Fail, "stock kernel"},
		{namespaces, "proc/sys/user/max_user_namespaces", "0", Fail, "user.max_user_namespaces="},
		{cgroups, "sys/fs/cgroup/cgroup.controllers", "cpuset memory pids", Fail, "cgroup_disable"},
		{cgroups, "sys/fs/cgroup/cgroup.controllers", "", Fail, "mount"},
		{swap, "proc/swaps", "Filename\n/dev/sda2\n", Warn, "encrypted"},
		{userfaultfd, "proc/sys/vm/unprivileged_userfaultfd", "0", Warn, "sysctl.d"},
		{br, "sys/class/net/br/bridge/stp_state", "1", Fail, "stp_state 0"},
		{br, "sys/class/net/br/bridge/stp_state", "", Fail, "--bridge"},
		{br, "sys/class/net/br/flags", "0x1002", Fail, "br up"},
		{br, "sys/class/net/br/brif/eth0", "", Warn, "host's link"},
		{br, "sys/class/net/br/addr_assign_type", "1", Warn, "br address"},
	} {
		root := healthyHost()
		if got := tc.check(root); got.Status != OK {
			t.Errorf("healthy host: %v", got)
		}
		if root[tc.path] = (&fstest.MapFile{Data: []byte(tc.content)}); tc.content == "" {
			delete(root, tc.path)
		}
		if got := tc.check(root); got.Status != tc.status || !strings.Contains(got.Remedy, tc.remedy) {
			t.Errorf("%s = %q: %v", tc.path, tc.content, got)
		}
	}
}
