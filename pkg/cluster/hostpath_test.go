package cluster

import "testing"

func TestHostPathMeetsNeed(t *testing.T) {
	for _, tc := range []struct {
		need, have string
		met        bool
	}{
		{"inode-2@5", "inode-2", true}, // an NFS client of the node that has the disk
		{"inode-2", "inode-2@5", true},
		{"inode-2@5", "inode-2@6", false},
		{"inode-2", "inode-21", false},
		{"fs-65735546", "inode-2", false},
		{"inode-2", "inode-2+ab", true},
		{"inode-2+ab", "inode-2", false},
		{"inode-2+ab", "fs-65735546+ab", true},
		{"inode-2", "", true}, // an older agent
		{PathDirectory, "inode-2", true},
		{PathDirectory, PathDevice, false},
		{PathDirectory, PathSilent, false},
		{PathDevice, "inode-2", false},
		{PathDevice, PathDevice, true},
	} {
		if why := (HostPath{Path: "/a", ID: tc.need}).UnmetBy(HostPath{Path: "/a", ID: tc.have}); (why == "") != tc.met {
			t.Errorf("%+v: %q", tc, why)
		}
	}
}
