package vm

import (
	"strings"
	"testing"
)

const asNobody = "su nobody -s /bin/sh -c "

func templateAttributes(t *testing.T, g sharedGuest) {
	omitted := g.record(t).Omitted
	seen := g.sh(t, asNobody+"'cat /acl /secret; /cat /proc/self/status' | grep -e granted -e secret -e CapEff")
	acl, capability := g.storage != "nfs4", !g.onNFS()
	equal(t, "the ACL admits another user: "+seen, strings.Contains(seen, "granted"), acl)
	equal(t, "the program has its capability: "+seen, strings.HasSuffix(seen, "2000"), capability)
	equal(t, "a closed file is read: "+seen, strings.Contains(seen, "secret"), false)
	for path, kept := range map[string]bool{"/acl": acl, "/cat": capability} {
		equal(t, path+" in the warning '"+omitted+"'", strings.Contains(omitted, path), !kept)
	}
}

// staysFresh fills a host's caches, changes the files on the other host, and looks at them on the first again. It opens neither a file nor a
// directory before stat has seen it, since that would have NFS ask the server.
func staysFresh(t *testing.T, g sharedGuest, move func()) {
	everywhere := func(script string) string {
		return g.sh(t, "for d in / /www /data; do cd $d; "+script+"; done")
	}
	const look = "stat -c '%n %s %a %i' new gone grown replaced 2>&1 || true; readlink link; cat grown replaced"
	everywhere("rm -f new; for f in gone grown replaced; do echo 1 >$f; done; chmod 644 grown; ln -sf old link; " + look)
	move()
	want := everywhere("echo 2 >new; rm gone; echo 2 >>grown; chmod 600 grown; echo 22 >next; mv next replaced; ln -sf new link; " + look)
	move()
	equal(t, "the files", everywhere(look), want)
}

func thereAndBack(t *testing.T, g sharedGuest) {
	c, boots := g.connect(t), g.witness.audit(t, g.guest)
	defer c.Close()
	staysFresh(t, g, func() {
		g.move(t)
		c.alive(t)
	})
	equal(t, "boots", g.witness.audit(t, g.guest), boots)
}

func restartBack(t *testing.T, g sharedGuest) {
	staysFresh(t, g, func() { g.move(t, "--mode=restart") })
	g.witness.audit(t, g.guest)
}

// holding leaves a process behind that has run script, until the check ends. It returns the process's directory in /proc.
func (g *guest) holding(t *testing.T, user, script string) string {
	t.Helper()
	pid := g.sh(t, "setsid su "+user+" -s /bin/sh -c 'set -e; cd /tmp; "+script+"; echo $$ >/dev/shm/pid; exec sleep 9999' </dev/null >/dev/null 2>&1 &"+
		"until [ -s /dev/shm/pid ]; do sleep 1; done; cat /dev/shm/pid; rm /dev/shm/pid")
	t.Cleanup(func() { g.sh(t, "kill "+pid) })
	return "/proc/" + pid
}

func unopenableFiles(t *testing.T, g sharedGuest) {
	g.holding(t, "root", "exec 3>.nfs-notes")
	g.holding(t, "nobody", "echo >public; exec 3<public")
	g.holding(t, "root", "mkdir d; exec 3>d/file; rm d/file")
	g.holding(t, "root", "mkdir p; mkfifo p/fifo; exec 3<>p/fifo; rm p/fifo")
	g.holding(t, "root", "mkdir removed; cd removed; rmdir ../removed")
	g.holding(t, "nobody", "exec 3>written")
	g.holding(t, "nobody", "mkdir -m 700 closed; cd closed")
	out, _ := try(g.lab.ctl, "check", g.ctid) // fails if it finds a blocker
	for name, blocks := range map[string]bool{"d/.nfs": true, "p/.nfs": true, "removed": true, "written": true, "closed": true, ".nfs-notes": false, "public": false} {
		if strings.Contains(out, "/tmp/"+name) != blocks {
			t.Errorf("/tmp/%s blocks: want %v, got\n%s", name, blocks, out)
		}
	}
	from, to := g.hosts(t)
	freeze := from.arm(t, "source.freeze.before", "fail")
	defer from.sh(t, "rm -f "+failpoints+"/*")
	refused(t, "deleted", g.lab.ctl, "migrate", g.ctid, "--to", to.name)
	from.sh(t, "test ! -e "+freeze)
}

func lateDeletion(t *testing.T, g sharedGuest) {
	holder := g.holding(t, "root", "echo kept >late; exec 3<late")
	from, to := g.hosts(t)
	freeze := from.arm(t, "source.freeze.before", "hold")
	migrate := spawn(t, g.lab.path(g.storage+"-late.log"), g.lab.ctl, "migrate", g.ctid, "--to", to.name)
	eventually(t, "the freeze is next", func() bool { return migrate.exited() || from.succeeds("test -e "+freeze) })
	from.sh(t, "rm "+g.dir()+"/root/tmp/late "+freeze)
	eventually(t, "the migration ends", migrate.exited)
	equal(t, "the file after "+migrate.output(), g.sh(t, "cat "+holder+"/fd/3"), "kept")
	equal(t, "node", g.record(t).Node, from.name)
	equal(t, "its links", g.sh(t, "stat -Lc %h "+holder+"/fd/3"), "1")
}

func deletedFiles(t *testing.T, g sharedGuest) {
	holder := g.holding(t, "nobody", "umask 77; exec 3>deleted 4>linked 5>own; ln linked other; rm deleted linked; echo a >&3; echo b >&4; echo c >&5;"+
		"echo d >deleted; mkdir removed; cd removed; rmdir ../removed")
	refused(t, "/tmp/linked", g.lab.ctl, "check", g.ctid)
	g.sh(t, "rm /tmp/other")
	for range 2 {
		g.move(t)
		equal(t, "the files", g.sh(t, "echo $(cat "+holder+"/fd/[345] /tmp/deleted; ls -A /tmp)"), "a b c d deleted own")
	}
}

func snapshotAndClone(t *testing.T, g sharedGuest) {
	g.holding(t, "root", "exec 3>scratch; rm scratch")
	g.sh(t, "echo before >/note")
	g.do(t, "clone", "120", "--ipadd=192.0.2.120/24", "--start")
	clone := &guest{g.lab, "120", "192.0.2.120"}
	defer clone.do(t, "destroy", "--force")
	run(t, g.lab.ctl, "snapshot", "create", clone.ctid, "s", "--memory")
	clone.sh(t, "echo after >/note")
	run(t, g.lab.ctl, "snapshot", "restore", clone.ctid, "s")
	equal(t, "the file", clone.sh(t, "cat /note"), "before")
}

// changeStorage moves a running container from a host's disk to the storage. Only a privileged one keeps its rights on NFS.
func changeStorage(t *testing.T, l *lab, storage string, w *witness) {
	create := func(ctid string, flags ...string) *guest {
		g := l.create(t, ctid, "ledger", append(flags, "--ram=64M", "--start")...)
		t.Cleanup(func() { g.do(t, "destroy", "--force") })
		return g
	}
	tens := map[string]string{"nfs3": "13", "nfs4": "14", "ceph": "15"}[storage] // the witness knows a ledger by its address
	g := create(tens + "0")
	if storage != "ceph" {
		g.sh(t, "rm /acl /cat")
		refused(t, "--privileged", l.ctl, "migrate", g.ctid, "--to=n2", "--storage", storage)
		g = create(tens+"1", "--privileged")
		refused(t, "cannot store", l.ctl, "migrate", g.ctid, "--to=n2", "--storage", storage)
		g.sh(t, "rm /acl /cat")
	}
	g.holding(t, "nobody", "umask 77; exec 3>own")
	c := g.connect(t)
	g.move(t, "--storage", storage)
	g.move(t)
	c.alive(t)
	g.sh(t, "chown nobody /secret; cat /secret")
	equal(t, "boots", w.audit(t, g), 1)
}
