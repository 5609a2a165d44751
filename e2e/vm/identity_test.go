package vm

import (
	"path/filepath"
	"strings"
	"testing"
)

// TestFileIdentity moves an image between hosts with loop devices of their own, while programs depend on its device number and its order.
func TestFileIdentity(t *testing.T) {
	l, n1, _ := newCluster(t, debian13)
	defer l.finish()
	var g *guest
	l.seed(func() {
		g = l.create(t, "101", "debian-samba", "--layout=image", "--diskspace=512M", "--ram=512M")
		// With such long names, one directory fills several reads, and a pipe.
		run(t, "sh", "-ec", `cd "$0"; for d in a b c; do mkdir -p d/$d/1/2/3/4/5/6/7; (cd d/$d/1/2/3/4/5/6/7; seq -f %0200g 600 | xargs touch); done
			touch share/doc; chown -R --reference=. d share; chmod 666 share/doc`, n1.root+"/vz/private/101/srv")
	}, "debian-samba")
	root, err := filepath.EvalSymlinks(n1.root + "/vz/private/101")
	must(t, err)
	run(t, "umount", filepath.Dir(root))
	l.boot(debian13)

	const (
		identity = "stat -c %d:%i /srv/share/doc"
		client   = "smbclient -N -t 120 //127.0.0.1/share"
		waitGo   = "until test -e /srv/go; do sleep 10; done"
	)
	var before string
	var mail *mailbox
	inUse := func(t *testing.T) {
		out := g.sh(t, client+" -c 'del doc' 2>&1 || true")
		equal(t, "a sharing violation: "+out, strings.Contains(out, "NT_STATUS_SHARING_VIOLATION"), true)
		equal(t, "device and inode", g.sh(t, identity), before)
		mail.deliver(t)
	}
	check(t, "a listing, a find and clients of Samba and Dovecot are under way", func(t *testing.T) {
		g.do(t, "start")
		before = g.sh(t, identity)
		eventually(t, "smbd answers", func() bool { return g.sh(t, client+" -c ls >/dev/null 2>&1 && echo yes || true") == "yes" })
		mail = g.openMailbox(t)
		g.background(t, "{ echo open doc; sleep infinity; } | "+client)
		g.background(t, "find /srv/d -type f 2>/srv/errors | { read -r _; : >/srv/finding; "+waitGo+"; wc -l >/srv/found; }")
		g.sh(t, `cat >/srv/list.pl <<'END'
			opendir D, "/srv/d/a/1/2/3/4/5/6/7"; $seen{0 + readdir D}++ for 1..200; open F, ">/srv/listing";
			sleep 1 until -e "/srv/go"; $seen{0 + $_}++ for readdir D;
			print scalar(grep !$seen{$_}, 1..600), " missed, ", scalar(grep $seen{$_} > 1, 1..600), " twice";`+"\nEND")
		g.background(t, "perl /srv/list.pl >/srv/listed")
		eventually(t, "all have begun", func() bool {
			return g.sh(t, "test -e /srv/listing -a -e /srv/finding && smbstatus -L | grep -q doc && echo yes || true") == "yes"
		})
		inUse(t)
	})
	check(t, "the file stays in use in a move", func(t *testing.T) {
		g.move(t, "--standby=false") // the hosts do not randomize addresses, so each new sleep would be a misfit of twins
		inUse(t)
	})
	check(t, "the listing and the find miss nothing", func(t *testing.T) {
		g.sh(t, ": >/srv/go")
		eventually(t, "both have ended", func() bool { return g.sh(t, "test -s /srv/listed -a -s /srv/found && echo yes || true") == "yes" })
		equal(t, "the listing", g.sh(t, "cat /srv/listed"), "0 missed, 0 twice")
		equal(t, "the files after the first", g.sh(t, "cat /srv/errors /srv/found"), "1799")
	})
	check(t, "the first host has the device number free again", func(t *testing.T) {
		g.move(t)
		inUse(t)
	})
}
