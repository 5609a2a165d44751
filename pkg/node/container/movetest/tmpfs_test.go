package movetest

import (
	"testing"

	"github.com/vzcluster/vzcluster/pkg/node/criu/criutest"
)

// Our CRIU archives the tmpfs "small" by itself, and leaves the others to tar.
const fillTmpfs = `long=$(printf %0200d 0)
for fs in small large sparse deep; do
	mkdir -p /srv/t/$fs; mount -t tmpfs none /srv/t/$fs; cd /srv/t/$fs
	mkdir -p "a b/$long" closed; : >empty; head -c 70001 /dev/urandom >"a b/$long/$long"; echo x >closed/file; echo y >$(printf %098d 0)
	ln "a b/$long/$long" hard; ln -s /$long/../x absolute; ln -s closed relative; ln -P relative linked; mkfifo fifo; mknod whiteout c 0 0
	chown -h 1234:65534 hard absolute closed fifo .; chmod 6751 hard; chmod 0 closed; chmod 3775 "a b" .
	touch -h -d 1960-01-02 empty absolute; touch -d 2300-01-02 closed
done
cd /srv/t; head -c 5000000 /dev/zero >large/file; truncate -s 50000 sparse/file; mkdir -p deep/$(seq -s / 70)
`

const listTmpfs = `cd /srv/t; { find * -printf '%p %M %U:%G %n %s %b %Ts %l\n'; find * -type f -exec md5sum {} +; } | sort`

func TestTmpfsArchives(t *testing.T) {
	for name, other := range map[string]string{"own": criutest.Own(t), "stock": criutest.Stock(t)} {
		t.Run(name, func(t *testing.T) {
			l := newLANWith(t, "debian-redis", criutest.Own(t), other)
			run := func(h *host, script string) {
				t.Helper()
				if r := h.must("exec", l.attempt(), argv("sh", "-ec", script)); r.Code != 0 {
					t.Fatalf("%s: %+v", script, r)
				}
			}
			run(l.a, fillTmpfs+listTmpfs+" >/srv/before")
			l.move(l.a, l.b)
			run(l.b, listTmpfs+" | diff /srv/before -")
			l.move(l.b, l.a)
			run(l.a, listTmpfs+" | diff /srv/before -")
		})
	}
}
