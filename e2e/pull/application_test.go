package pull

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// reporter says how it was started and how it is stopped. It leaves orphans behind, and crashes on request.
const reporter = `#!/bin/sh
echo "release $(cat /release) as $(id -u):$(id -g) groups $(id -G) in $PWD home $HOME with [$*] $GREETING $COLOUR" >/dev/stderr
for signal in TERM USR1 QUIT; do trap "echo stopped by $signal; echo $signal >>/data/stops; exit 0" $signal; done
echo started >>./starts
(sleep 0.1 &)
while :; do
	sleep 0.1
	if rm /data/crash 2>/dev/null; then exit 3; fi
done
`

func reporterImage(release string) v1.Image {
	return imageOf("amd64", v1.Config{Entrypoint: []string{"report"}, Cmd: []string{"two words", "more"}, User: "app", WorkingDir: "/data", StopSignal: "SIGUSR1",
		Env: []string{"PATH=/opt/bin:/bin", "GREETING=hello", "COLOUR=red"}, Volumes: map[string]struct{}{"/data": {}}},
		base("busybox"), files(map[string]string{"opt/bin/report": reporter, "release": release, "data/": "", "data/seed": "from the image\n",
			"etc/passwd": "root:x:0:0::/root:/bin/sh\napp:x:1000:1000::/home/app:/bin/sh\n", "etc/group": "root:x:0:\napp:x:1000:\nstaff:x:50:app\n"}))
}

const dataVolume = "--volume=data,mp=/data,size=32M"

func testSettings(p publisher) {
	image := p.push("tools/reporter:1", reporterImage("1"))
	p.run(0, "would be pulled.*would be created", "create", "app", "--image", image, "--dry-run")
	p.run(0, "runs", "create", "app", "--image", image, dataVolume+",layout=image", "--env", "COLOUR=top secret", "--restart", "on-failure", "--on", "n1", "--start")
	p.awaitLog("app", `release 1 as 1000:1000 groups 1000 50 in /data home /home/app with \[two words more\] hello top secret`)
	p.run(0, "^0 top secret /data\nfrom the image\nstarted\napp\n$", "exec", "app", "echo $(id -u) $COLOUR $PWD; cat seed starts /etc/hostname")
	p.run(0, "^0\n$", "exec", "app", "sleep 0.5; grep -l '^State:.Z' /proc/[0-9]*/status 2>/dev/null | xargs -r sh -c 'sleep 0.2; ls $0 $@ 2>/dev/null' | wc -l")

	viewer := filepath.Join(p.TempDir(), "viewer")
	p.run(0, "", "user", "add", "vera", "--role", "viewer", "--file", viewer)
	p.run(0, "COLOUR=top secret", "show", "app", "-j")
	p.run(0, `"env": ?\[\s*"COLOUR"\s*\]`, "--config", viewer, "show", "app", "-j")
	p.run(6, "", "--config", viewer, "logs", "app")

	p.run(0, "", "migrate", "app", "--to", "n2")
	p.run(0, "^0\n$", "exec", "app", "cat /proc/sys/net/ipv4/ip_unprivileged_port_start")
	p.run(0, "", "suspend", "app")
	p.run(4, "suspended", "rebuild", "app", "--image", image)
	p.run(0, "", "resume", "app")
	p.run(0, "^started\n$", "exec", "app", "cat starts; touch crash")
	p.awaitLog("app", "exited with status 3.*release 1")
	p.await("its restart", func() error { return p.command("exec", "app", "true").Run() })
	p.run(0, "", "migrate", "app", "--to", "n1", "--mode", "restart")
	p.awaitLog("app", "status 3.*release 1.*stopped by USR1.*release 1")

	p.run(0, "next start", "set", "app", "--user", "0:50", "--workdir", "/new/place", "--stop-signal", "quit", "--env", "GREETING=", "--env-del", "COLOUR", "--", "--flag", "it's")
	p.run(0, "", "restart", "app")
	p.awaitLog("app", `stopped by QUIT.*as 0:50 groups 50 in /new/place home /root with \[--flag it's\]  red`)
	p.run(0, "", "set", "app", "--entrypoint", "/bin/sh", "--stop-signal", "TERM", "--", "-c", "echo instead; exit 7")
	p.run(0, "", "stop", "app")
	p.run(4, "exited with status 7.*instead", "start", "app")
	p.run(0, "", "set", "app", "--entrypoint", "inherit", "--user", "nobody")
	p.run(4, `its user, "nobody", is not in the image`, "start", "app")
	p.run(0, "", "set", "app", "--user", "1234", "--workdir", "/data")
	p.run(4, "cannot enter its working directory", "start", "app")
	p.run(0, "", "set", "app", "--user", "inherit", "--workdir", "/data/new", "--entrypoint", "sleep", "--", "600")
	p.run(0, "", "start", "app")
	p.run(4, "is missing", "set", "app", "--entrypoint", "/missing", "--setmode", "restart")
	p.run(0, "^/data/new\n$", "exec", "app", "pwd")
	p.run(0, "", "stop", "app", "--force")
	p.run(0, "", "set", "app", "--workdir", "/data", "--entrypoint", "inherit", "--init", "/opt/bin/report first")
	p.run(0, "", "start", "app")
	p.run(0, "report.first", "exec", "app", "cat /proc/1/cmdline")
	p.run(0, "", "stop", "app")
	p.awaitLog("app", `as 1000:1000 [^\n]* with \[first\][^\n]*\nstopped by TERM`)
}

func testRefusals(p publisher) {
	busybox := base("busybox")
	state := func() string { return p.c.Run(p, p.Context(), "list", "-a") }
	before := state()
	p.run(3, "only for linux/arm64", "create", "bad", "--image", p.push("bad/arm:1", imageOf("arm64", v1.Config{Cmd: []string{"sh"}}, busybox)), "--start")
	if list := p.c.Run(p, p.Context(), "template", "list"); strings.Contains(list, "arm") {
		p.Errorf("it has left a template:\n%s", list)
	}
	lacking := p.push("bad/lacking:1", imageOf("amd64", v1.Config{Entrypoint: []string{"/docker-entrypoint.sh"}}, busybox))
	p.run(4, `its entrypoint, "/docker-entrypoint.sh", is missing in the image`, "create", "bad", "--image", lacking, "--start")
	p.run(4, "is missing in the image", "create", "bad", "--image", lacking, "--dry-run")
	p.run(4, "is missing in the image", "create", "bad", "--image", lacking, "--count", "3")
	p.run(4, "neither an entrypoint nor a command", "create", "bad", "--image", lacking, "--entrypoint", "")
	p.run(4, `its user, "ghost"`, "create", "bad", "--image", "lacking-1", "--entrypoint", "sh", "--user", "ghost")
	p.run(2, "not a signal", "create", "bad", "--image", lacking, "--stop-signal", "SIGNAL")
	p.run(2, "only an application container", "create", "bad", "--ostemplate", "lacking-1", "--env", "A=b")
	if after := state(); after != before {
		p.Errorf("the containers were\n%s\nand are\n%s", before, after)
	}
}

func testRebuild(p publisher) {
	image := p.push("tools/moving:stable", reporterImage("first"))
	p.run(0, "runs", "create", "app", "--image", image, dataVolume, "--on", "n1", "--start")
	p.run(3, "no rebuild to undo", "rebuild", "app", "--undo")
	p.run(0, "", "exec", "app", "echo mine >/note")
	p.run(0, "", "snapshot", "create", "app", "early")
	boot := must(p.c.BootOf(p.Context(), "app"))
	p.run(4, "is missing in the image", "rebuild", "app", "--image", p.push("bad/lacking:2", imageOf("amd64", v1.Config{Cmd: []string{"gone"}}, base("busybox"))))
	if c := p.record("app"); must(p.c.BootOf(p.Context(), "app")) != boot || len(c.Snapshots) != 1 || c.Spec.Template != "moving-stable" {
		p.Errorf("a refused rebuild has changed it: %+v", c)
	}

	p.push("tools/moving:stable", reporterImage("second"))
	p.run(0, "rebuilt from moving-stable-[0-9a-f]{12} and runs", "rebuild", "app", "--image", image)
	p.run(0, "^second\nUSR1\napp\n$", "exec", "app", "cat /release; echo; cat /note 2>/dev/null; cat stops /etc/hostname")
	p.run(0, "", "migrate", "app")
	p.run(0, "", "rebuild", "app", "--undo")
	p.run(0, "^firstmine\nUSR1\nUSR1\n$", "exec", "app", "cat /release /note stops")

	p.run(0, "", "stop", "app")
	p.run(0, `rebuilt from moving-stable-[0-9a-f]{12}\n$`, "rebuild", "app", "--image", image)
	p.run(0, "^early\nbefore-rebuild\n$", "snapshot", "list", "app", "-1")
	p.run(0, "", "rebuild", "app", "--undo") // on XFS, where the snapshot is a tree of reflinks
	p.run(0, "", "start", "app")
	p.run(0, "^firstmine\nUSR1\nUSR1\nUSR1\n$", "exec", "app", "cat /release /note stops")
	p.run(0, "", "rebuild", "app", "--image", image)
	p.run(0, "", "snapshot", "restore", "app", "early")
	p.run(0, `ostemplate:? +moving-stable\n`, "show", "app")
	p.run(0, "", "destroy", "app", "--force")

	p.run(0, `keeps data in "/data", which is on no volume`, "create", "loose", "--image", image, "--layout", "image", "--start")
	p.run(4, `keeps data in "/data".*--force`, "rebuild", "loose", "--image", image)
	p.run(0, "rebuilt", "rebuild", "loose", "--image", image, "--force")
	p.run(0, "^started\n$", "exec", "loose", "cat starts")
	p.run(0, "", "stop", "loose")
	p.run(0, `the mount hides what the root has in "/data"`, "set", "loose", dataVolume)
	p.run(4, `a mount hides files.*--force`, "rebuild", "loose", "--image", image)

	const saver = "trap 'echo keys >/data/dump; exit' USR1; rm -f /data/seed; echo ready; while :; do sleep 0.1; done"
	p.run(0, "has this image.*runs", "create", "saver", "--image", image, "--user", "0", "--entrypoint", "sh", "--start", "--", "-c", saver)
	p.awaitLog("saver", "ready")
	p.run(4, `keeps data in "/data"`, "rebuild", "saver", "--image", image)
	p.awaitLog("saver", "ready.*ready")
	p.await("its restart", func() error { return p.command("exec", "saver", "rm /data/dump").Run() })
	p.run(0, "rebuilt", "rebuild", "saver", "--image", image, "--force")
	p.awaitLog("saver", "ready.*ready.*ready")
	p.run(4, `keeps data in "/data".*--force`, "rebuild", "saver", "--undo")
	p.await("its restart", func() error { return p.command("exec", "saver", "test -s /data/dump").Run() })
	p.run(0, "runs", "start", "saver") // until the masters know of it
	p.run(0, "", "rebuild", "saver", "--undo", "--force")
	p.run(0, "^keys\n$", "exec", "saver", "cat /data/dump")

	p.run(0, "runs", "create", "shared", "--image", image, "--storage", lab.SharedStorageName, dataVolume, "--start")
	p.run(0, "rebuilt", "rebuild", "shared", "--ostemplate", "moving-stable")
	p.run(0, "^firstfrom the image\nUSR1\n$", "exec", "shared", "cat /release seed stops")
}

// testCopies begins with an archive of 'docker save'. Every copy of the container must run as its original does.
func testCopies(p publisher) {
	archive, backup := filepath.Join(p.TempDir(), "image.tar"), filepath.Join(p.TempDir(), "app.backup")
	check(tarball.WriteToFile(archive, must(name.ParseReference("saved:1")), reporterImage("saved")))
	p.run(0, "imported", "template", "import", "saved", archive)
	p.run(0, regexp.QuoteMeta("report 'two words' more"), "template", "list", "-o", "name,command")
	p.run(0, "runs", "create", "app", "--image", "saved", dataVolume, "--env", "COLOUR=blue", "--start")
	p.run(0, "", "template", "remove", "saved")
	p.run(0, "", "clone", "app", "twin", "--env", "GREETING=hi", "--start")
	p.awaitLog("twin", "release saved as 1000:1000 .* hi blue")
	p.run(0, "", "backup", "app", "--output", backup)
	p.run(0, "", "destroy", "app", "--force")
	p.run(0, "", "restore-backup", backup, "--start")
	p.awaitLog("app", "release saved as 1000:1000 .* hello blue")
}

// testScratch runs an image that has nothing but its program: no shell, no /etc and no mount points.
func testScratch(p publisher) {
	image := p.push("tools/httpd:1", imageOf("amd64", v1.Config{Entrypoint: []string{"/httpd", "-f", "-v"}, User: "65532:65532", WorkingDir: "/www"},
		files(map[string]string{"httpd": string(must(os.ReadFile("/bin/busybox"))), "www/visit": "7\n"})))
	p.run(0, "runs", "create", "httpd", "--image", image, "--ipadd", "10.77.8.2/16", "--start")
	v := newVisitors(p.c, "10.77.8.2")
	p.await("the server", v.get)
	p.run(0, "twins|precopy", "migrate", "httpd")
	harness.Check(p, v.get())
	p.run(0, "stopped\n$", "stop", "httpd")
	p.run(0, "", "migrate", "httpd", "--mode", "cold")
	p.awaitLog("httpd", "response:200.*response:200")
	p.run(0, "rebuilt", "rebuild", "httpd", "--image", image)
	p.run(0, "runs", "start", "httpd")
	p.await("the server", v.get)
}
