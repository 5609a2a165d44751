package hostcheck

import (
	"strings"
	"testing"
)

func TestDatasetProperties(t *testing.T) {
	const healthy = "referenced=5400000000 usedbyrefreservation=1 acltype=posix xattr=on devices=on exec=on setuid=on readonly=off sync=standard casesensitivity=sensitive normalization=none utf8only=off"
	listing := func(settings string) (out string) {
		for setting := range strings.FieldsSeq(settings) {
			out += "tank/my vz\t" + strings.Replace(setting, "=", "\t", 1) + "\n"
		}
		return out
	}
	for _, tc := range []struct {
		change string
		status Status
		remedy string
	}{
		{"", OK, ""},
		{"acltype=posixacl xattr=dir sync=always casesensitivity=mixed", OK, ""},
		{"acltype=off", Warn, "zfs set acltype=posix 'tank/my vz'"},
		{"acltype=nfsv4", Warn, "acltype=posix"},
		{"xattr=off", Warn, "xattr=sa"},
		{"devices=off", Warn, "devices=on"},
		{"exec=off", Fail, "exec=on"},
		{"setuid=off", Fail, "setuid=on"},
		{"readonly=on", Fail, "readonly=off"},
		{"sync=disabled", Fail, "sync=standard"},
		{"casesensitivity=insensitive", Fail, "zfs create"},
		{"normalization=formD", Fail, "zfs create"},
		{"usedbyrefreservation=0", Warn, "zfs set refreservation=7G"},
		{"longname=on", Warn, "longname=off"},
		{"utf8only=on", Warn, "zfs create"},
	} {
		got := dataset(listing(healthy+" "+tc.change), true)
		if len(got) != 1 || got[0].Status != tc.status || !strings.Contains(got[0].Remedy, tc.remedy) || tc.status != OK && !strings.Contains(got[0].Detail, tc.change) {
			t.Errorf("%s: %v", tc.change, got)
		}
	}
	for _, out := range []string{"", "no datasets available\n", listing("acltype=posix")} {
		if got := dataset(out, true); len(got) != 1 || got[0].Status != Warn {
			t.Errorf("%q: %v", out, got)
		}
	}
}
