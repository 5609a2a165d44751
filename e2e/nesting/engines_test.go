package nesting

import (
	"strings"
	"testing"
)

// image makes the image "changed", whose second layer has a whiteout and an opaque directory.
const image = `$e import /root/busybox.tar base
	$e run --pull never --name build base sh -c 'rm /bin/vi; mkdir /www; echo old >/www/old'; $e commit build first
	$e run --pull never --name rebuild first sh -c 'rm -r /www; mkdir /www; echo page >/www/index.html'; $e commit rebuild changed`

// server counts its starts, and has a whiteout and an opaque directory in its own layer.
const server = `trap exit TERM; if ! [ -e /starts ]; then rm /bin/ed; rm -r /www; mkdir /www; fi; echo >>/starts; wc -l </starts >/www/starts; httpd -f -h /www & wait`

func TestEngines(t *testing.T) {
	g := boot(t, "--nesting", "yes")
	engines := map[string]string{"docker": "81", "podman": "82"}
	g.prints("docker info -f '{{.Driver}}'; tr -s ' ' </proc/self/uid_map | cut -d' ' -f4", "overlay2\n65536")
	serves := func(port, starts string) {
		t.Helper()
		g.until("test $(busybox wget -qO- " + g.ip + ":" + port + "/starts) = " + starts)
	}
	for e, port := range engines {
		g.sh("e=" + e + "; " + image)
		g.sh(e + " run --rm --pull never --cap-add NET_RAW base ping -c1 10.77.0.5") // another host
		g.sh(e + " run -d --pull never --name web -p " + port + ":80 changed sh -c '" + server + "'")
		serves(port, "1")
	}
	if found := g.refused(); len(found) != 1 || found[0].Code != "nesting" || !strings.Contains(found[0].Remedy, "--mode restart") {
		t.Errorf("blockers: %v", found)
	}
	for _, port := range engines {
		serves(port, "1")
	}

	g.migrate("--mode", "restart")
	g.booted()
	for e, port := range engines {
		g.prints(e+" run --rm --pull never changed sh -c 'ls /www; ls /bin | grep -x -e vi -e ed'", "index.html\ned")
		g.sh(e + " start web")
		serves(port, "2")
		g.prints(e+" exec web sh -c 'ls /www; ls /bin | grep -x -e vi -e ed -e sh'", "starts\nsh")
		g.sh(e + " stop web")
	}

	t.Log("with idle engines:", g.refused())
	g.stopEngines()
	g.moveLive()
	g.sh("systemctl start docker")
	for e, port := range engines {
		g.sh(e + " start web")
		serves(port, "3")
		g.sh(e + " stop web")
	}
}

func TestNestingIsOffByDefault(t *testing.T) {
	t.Parallel()
	g := boot(t)
	g.sh("docker import /root/busybox.tar base; ! docker run --rm --pull never base true")
	g.do("set", "--nesting", "yes")
	g.do("restart")
	g.booted()
	g.sh("docker run --rm --pull never base true")

	// Its processes keep what they were started with.
	g.stopEngines()
	g.do("set", "--nesting", "no")
	if found := g.refused(); found[0].Code != "nesting" {
		t.Errorf("blockers: %v", found)
	}
}

func TestPrivilegedIsRefused(t *testing.T) {
	r, err := c.CLI(t.Context(), "create", "both", "--ostemplate", template, "--nesting", "yes", "--privileged")
	if err != nil || r.Code == 0 || !strings.Contains(r.Stderr, "nesting") || !strings.Contains(r.Stderr, "privileged") {
		t.Errorf("%+v, %v", r, err)
	}
}
