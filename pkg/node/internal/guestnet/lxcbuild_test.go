package guestnet

import (
	"os"
	"path/filepath"
	"testing"
)

func TestBuildForLXCTakesUserData(t *testing.T) {
	dir, owner := t.TempDir(), uint32(os.Getuid())
	put := func(name, text string) {
		check(t, os.MkdirAll(filepath.Dir(dir+name), 0o755))
		check(t, os.WriteFile(dir+name, []byte(text), 0o755))
	}
	const ifcfg = "/etc/sysconfig/network-scripts/ifcfg-eth0"
	for _, name := range []string{"/usr/bin/cloud-init", "/etc/init.d/cloud-init-local", "/etc/init.d/cloud-final", "/etc/runlevels/default/local", cloudSwitch} {
		put(name, "")
	}
	put(ifcfg, "DHCP_HOSTNAME=LXC_NAME\n")
	check(t, Adopt(dir, owner, "web"))
	if text, _ := os.ReadFile(dir + ifcfg); string(text) != "DHCP_HOSTNAME=web\n" {
		t.Errorf("%s has %q", ifcfg, text)
	}
	for _, data := range []string{"", "#cloud-config\n", "#cloud-config\n", "", "", "#cloud-config\n"} {
		check(t, CheckSeed(dir, owner, data))
		check(t, Seed(dir, owner, "web", data))
		_, missing := os.Stat(dir + cloudSwitch)
		early, _ := os.Readlink(dir + "/etc/runlevels/boot/cloud-init-local")
		late, _ := os.Readlink(dir + "/etc/runlevels/default/cloud-final")
		if on := data != ""; on != (missing != nil) || on != (early == "/etc/init.d/cloud-init-local") || on != (late == "/etc/init.d/cloud-final") {
			t.Errorf("with %q: its switch: %v; its services: %q, %q", data, missing, early, late)
		}
	}
	put(cloudSwitch, "")
	if CheckSeed(dir, owner, "#cloud-config\n{}") == nil {
		t.Error("the guest's administrator is overruled")
	}
	check(t, Seed(dir, owner, "web", ""))
	if text, err := os.ReadFile(dir + cloudSwitch); err != nil || len(text) > 0 {
		t.Errorf("the administrator's switch has %q, %v", text, err)
	}
	check(t, os.Remove(dir+cloudSwitch))
	check(t, Seed(dir, owner, "web", "#cloud-config\n"))
	check(t, Seed(dir, owner, "web", ""))
	if _, err := os.Stat(dir + cloudSwitch); err == nil {
		t.Error("a cloud-init that its administrator has turned on is turned off")
	}
}
