package archives

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// rig is a master and a node with 1 GiB of memory each, and 1 GiB of disk on the node.
type rig struct {
	*harness.Cluster
	dir  string
	env  []string
	pids map[string]string // of the daemons, by host
}

const functions = `call() { curl -sS -m "${PATIENCE:-120}" --cacert pki/ca.pem -H "Authorization: Bearer $(cat token)" "$URL/v1$1" "${@:2}"; }
	import() { call /imports -F 'options={"dry_run": true}' -F file=@"$1"; }
	template() { call /templates/bomb --upload-file "$1"; }
	restore() { call /restores -F "options={\"as\": \"bomb${2:-}\"}" -F file=@"$1"; }
	eight() { for i in {1..8}; do "$@" $i & done; wait; }
	cli() { prlimit --data=$((1 << 30)) timeout 120 vzctl-cluster template import bomb "$1" 2>&1 || true; }
	`

func start(t *testing.T) *rig {
	c := harness.Suite{Lab: lab.Config{Name: "archives", Masters: 1, Nodes: 1, Web: true, DiskSize: 1 << 30}, Templates: []string{"busybox"}}.Start(t)
	var masters []cluster.MasterInfo
	check(c.JSON(t.Context(), &masters, "master", "list"))
	r := &rig{c, t.TempDir(), []string{"URL=" + masters[0].State.URL, "BUSYBOX=" + filepath.Join(harness.TemplateDir(), "busybox.tar")}, map[string]string{}}
	for _, h := range must(c.Lab.Status()).Hosts {
		for _, p := range h.Processes {
			r.pids[h.Name] = strconv.Itoa(p.Pid)
			must(c.Lab.Exec(t.Context(), h.Name, "prlimit", "--pid", r.pids[h.Name], fmt.Sprint("--data=", 1<<30)))
		}
	}
	r.want(t, ``, `vzctl-cluster context export pki; vzctl-cluster api-token create archives --role operator >token
		mkdir -p root meta/etc/vzdump; tar xf "$BUSYBOX" -C root
		printf '%s\n' 'hostname: next' 'memory: 64' 'rootfs: local:x,size=64M' 'unprivileged: 1' >meta/etc/vzdump/pct.conf
		tar c -C meta ./etc/vzdump/pct.conf -C ../root . | zstd -q >good`)
	return r
}

// want runs a script, whose output must match.
func (r *rig) want(t *testing.T, pattern, script string) {
	t.Helper()
	out, err := r.Bash(t.Context(), harness.Script{Dir: r.dir, Env: r.env, Text: "set +x; " + functions + script})
	if err != nil || !regexp.MustCompile("(?s)"+pattern).MatchString(out) {
		t.Errorf("%s: %v, want %q:\n%.3000s", script, err, pattern, out)
	}
}

func (r *rig) write(data []byte) { check(os.WriteFile(filepath.Join(r.dir, "bomb"), data, 0o600)) }

// unharmed checks that the daemons are the same processes, and that nothing reads an archive any more.
func (r *rig) unharmed(t *testing.T) {
	t.Helper()
	for host, pid := range r.pids {
		status, err := r.Lab.Exec(t.Context(), host, "grep", "VmHWM", "/proc/"+pid+"/status")
		if err != nil {
			t.Fatalf("the daemon of %s has ended: %v", host, err)
		}
		if kib := must(strconv.Atoi(strings.Fields(string(status))[1])); kib > 1<<20 { // RLIMIT_DATA lets one large allocation of Go pass
			t.Errorf("the daemon of %s has taken %d MiB", host, kib>>10)
		} else {
			t.Logf("the daemon of %s has taken %d MiB", host, kib>>10)
		}
		harness.Await(t, harness.Context(t, 20*time.Second), "the end of the readers on "+host, func() error { return r.reading(t.Context(), host) })
	}
}

var errReading = errors.New("an archive is being read")

func (r *rig) reading(ctx context.Context, host string) error {
	out, err := r.Lab.Exec(ctx, host, "sh", "-c", `cat /proc/[0-9]*/cmdline 2>/dev/null; true`)
	if regexp.MustCompile(`vz-(survey|walk|read|convert|unpack)\x00`).Match(out) {
		return errReading
	}
	return err
}

func TestArchivesHarmNoDaemon(t *testing.T) {
	r := start(t)
	const memory = `more memory than is allowed \(512 MiB\)`
	spin := image(1000, root(func(p packer) { p.spaces("x", 1000) }))
	for _, c := range []struct {
		name string
		data func() []byte
		want map[string]string // by the function that sends it
	}{
		{"large index", func() []byte {
			return packed(func(p packer) { p.file("oci-layout", "{}"); p.spaces("index.json", 1200) })
		},
			map[string]string{"import": `limit is 4 MiB`, "cli": `limit is 4 MiB`}},
		{"large docker manifest", func() []byte { return packed(func(p packer) { p.spaces("manifest.json", 1200) }) }, map[string]string{"import": `limit is 4 MiB`}},
		{"indexes in indexes", func() []byte { return packed(indexesInIndexes) }, map[string]string{"import": `more than 1000 manifests`}},
		{"deep directories", func() []byte { return root(deepDirectories) },
			map[string]string{"import": `more than 1048576 directories`, "cli": `more than 1048576 directories`, "template": `disk is full`}},
		{"deep directories in a backup", func() []byte { return backupOf(deepDirectories) }, map[string]string{"restore": `disk is full`}},
		{"directories by links", func() []byte { return image(1, root(linksThatMakeDirectories)) }, map[string]string{"import": memory}},
		{"default ACLs", func() []byte { return root(defaultACLs) }, map[string]string{"template": memory}},
		{"default ACLs in a backup", func() []byte { return backupOf(defaultACLs) }, map[string]string{"restore": memory}},
		{"dictionary", lzmaDictionary, map[string]string{"import": memory, "template": memory, "cli": memory}},
		{"windows of backups", func() []byte {
			return backupOf(func(p packer) { p.spaces("x", 60); p.file("x", ""); p.spaces("x", 9) }, zstd.WithWindowSize(128<<20))
		},
			map[string]string{"eight restore": `(truncated.*){8}`}},
		{"maps of holes", func() []byte { return backupOf(sparseMap) }, map[string]string{"eight restore": `(truncated.*){8}`}},
		{"a map of holes as the manifest", func() []byte { return packed(sparseMap) }, map[string]string{"eight restore": `(not a backup.*){8}`}},
		{"empty frames", func() []byte {
			return append([]byte("\x28\xb5\x2f\xfd\x20\x00\x01\x00\x00"), bytes.Repeat([]byte("\x50\x2a\x4d\x18\x00\x00\x00\x00"), 1<<20)...)
		}, map[string]string{"restore": `truncated`}},
		{"one layer again and again", func() []byte { return spin }, map[string]string{"import": `more CPU time than its size allows`}},
	} {
		ok := t.Run(c.name, func(t *testing.T) {
			r.write(c.data())
			for send, want := range c.want {
				r.want(t, want, send+" bomb")
				r.unharmed(t)
			}
			r.want(t, `would be imported`, "import good")
		})
		if !ok && r.reading(t.Context(), "m1") != nil {
			return
		}
	}

	t.Run("the client leaves", func(t *testing.T) {
		r.write(spin)
		r.want(t, `timed out`, "PATIENCE=2 import bomb || true")
		r.unharmed(t)
	})
	t.Run("a slow client holds up nobody", func(t *testing.T) {
		r.want(t, `would be imported`, `(head -c 1000 good; until [ -e over ]; do sleep 0.1; done) | import - >/dev/null & sleep 1; import good; touch over; wait`)
	})
	t.Run("one user keeps no other out", func(t *testing.T) {
		r.write(spin)
		r.want(t, `user operator has 1.*would be imported`, `vzctl-cluster user add operator --role operator --file operator.context >/dev/null
			mkdir other; cp -r pki other; vzctl-cluster api-token create archives --user operator >other/token
			(cd other; PATIENCE=10 import ../bomb || true) & until (cd other; sleep 1; import ../good | grep RESOURCE_EXHAUSTED) || ! kill -0 $!; do :; done
			import good; wait`)
		r.unharmed(t)
	})
	r.want(t, `was imported and is running`, "call /imports -F file=@good")
}

// watchDisk returns the least that was free on a disk, in bytes and inodes, while f ran.
func watchDisk(dir string, f func()) (bytes, inodes uint64) {
	done := make(chan struct{})
	go func() { defer close(done); f() }()
	for bytes, inodes = 1<<62, 1<<62; ; {
		var st unix.Statfs_t
		check(unix.Statfs(dir, &st))
		bytes, inodes = min(bytes, st.Bfree*uint64(st.Bsize)), min(inodes, st.Ffree)
		select {
		case <-done:
			return bytes, inodes
		case <-time.After(2 * time.Millisecond):
		}
	}
}

func TestUnpackingLeavesWhatIsReserved(t *testing.T) {
	r := start(t)
	r.write(root(func(p packer) { p.spaces("x", 300) }))
	r.want(t, `digest`, `call /templates/large --upload-file bomb
		vzctl-cluster create original --ostemplate busybox --ram 64M --diskspace 16M --start; vzctl-cluster set original --diskspace unlimited
		vzctl-cluster create image --ostemplate busybox --ram 64M --diskspace 400M --layout image --start
		vzctl-cluster create dir --ostemplate busybox --ram 64M --diskspace 250M --diskinodes 20000`)
	large := func(p packer) { p.spaces("x", 1200) }
	many := func(p packer) {
		for i := range 100_000 {
			p.file(fmt.Sprint(i), "")
		}
	}
	dump := func(fill func(packer)) []byte {
		return packed(func(p packer) {
			p.file("etc/vzdump/pct.conf", "hostname: bomb\nmemory: 64\nrootfs: local:x,size=16M\nunprivileged: 1\n")
			p.file("bin/sh", "")
			fill(p)
		})
	}
	for _, c := range []struct {
		name   string
		data   []byte
		script string
	}{
		{"a template's blocks", root(large), "template bomb"},
		{"a template's inodes", root(many), "template bomb"},
		{"a template's own file", nil, "truncate -s 400M bomb; template bomb"},
		{"a restore's blocks", backupOf(func(p packer) { p.spaces("x", 600) }), "restore bomb"},
		{"a restore's inodes", backupOf(many), "restore bomb"},
		{"an import", dump(func(p packer) { p.spaces("x", 300) }), "vzctl-cluster import bomb --diskspace 310M --layout image --no-start || true"},
		{"a creation", nil, "vzctl-cluster create bomb --ostemplate large --ram 64M --diskspace 310M --on n1 || true"},
		{"a clone", nil, `vzctl-cluster exec original -- sh -c 'yes | head -c 150000000 >/x'; vzctl-cluster clone original bomb || true`},
	} {
		t.Run(c.name, func(t *testing.T) {
			r.write(c.data)
			bytes, inodes := watchDisk(r.Lab.DiskPath("n1", "/"), func() { r.want(t, `disk is full.*reserved`, c.script) })
			if t.Logf("at least %d MiB and %d inodes were free", bytes>>20, inodes); bytes < 630<<20 || inodes < 20_000 {
				t.Error("that is less than the containers have reserved")
			}
		})
	}
	r.want(t, ``, `vzctl-cluster exec image -- sh -c 'yes | head -c 350000000 >/x && sync'`)
	r.want(t, `was imported and is running`, "vzctl-cluster destroy original --force; call /imports -F file=@good")
	r.unharmed(t)
}
