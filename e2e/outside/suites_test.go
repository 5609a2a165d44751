package outside

import (
	"encoding/xml"
	"regexp"
	"strings"
	"testing"
)

// CPython's tests of system interfaces. Without --use, none reaches beyond the guest.
func TestCPython(t *testing.T) {
	suite{
		parts: strings.Fields(`os posix fileio io tempfile shutil glob mmap fcntl ioctl resource time
			select selectors poll epoll socket ssl asyncio.test_events asyncio.test_unix_events asyncio.test_sendfile
			signal threadsignals thread threading fork1 wait3 wait4 subprocess pty tty termios multiprocessing_fork.test_processes`),
		cpus: "1",
		// Two tests wait for a time of day. They must measure by that clock: the monotonic one omits part of a move.
		// Without any move, the first ignored test never ends, and the second breaks the report.
		script: `if test $1 = os; then sed '/def .*_TIMER_ABSTIME/,/assertGreater/ s/perf_counter/time/' /usr/lib/python3*/test/test_os.py >test_os.py; from="--testdir $PWD"; fi
			python3 -m test $from --timeout 300 --randseed 1 --ignore test_print_exception_gh_102056 --ignore '*UDPLITE*' --tempdir $PWD/tmp --junit-xml $PWD/results.xml test_$1`,
		results: func(t *testing.T, g guest, dir string) map[string]string {
			var report struct {
				Cases []struct {
					Name     string `xml:"name,attr"`
					Outcomes []struct {
						XMLName xml.Name
						Text    string `xml:",chardata"`
					} `xml:",any"`
				} `xml:"testsuite>testcase"`
			}
			if err := xml.Unmarshal([]byte(g.sh(t, "cd "+dir+"; cat results.xml || { tail -n 50 log >&2; false; }")), &report); err != nil {
				t.Fatal(err)
			}
			results := map[string]string{}
			for _, test := range report.Cases {
				results[test.Name] = passed
				for _, o := range test.Outcomes {
					if kind := o.XMLName.Local; !strings.HasPrefix(kind, "system-") {
						results[test.Name] = kind + "\n" + o.Text
					}
				}
			}
			return results
		},
	}.run(t)
}

// Each stressor checks what its system calls return.
func TestStressNG(t *testing.T) {
	suite{
		parts: strings.Fields(`sock sockpair sockfd udp epoll poll pipe fifo splice sendfile eventfd sigfd timerfd timer itimer
			vm mmap mremap mprotect malloc memfd shm shm-sysv msg sem sem-sysv futex mutex pthread fork vfork wait zombie kill signal sigq
			hdd seek fallocate copy-file dentry dir rename link symlink xattr flock lockf fcntl dup open pty cpu matrix vecmath`),
		cpus: "0.25",
		// One run lasts through all moves. What a stressor sets up between a move's last check and its freeze cannot be refused before that.
		script: `stress-ng --verify --timeout 0 --vm-bytes 64M --mmap-bytes 32M --mremap-bytes 32M --malloc-max 1024 --memfd-bytes 32M --hdd-bytes 32M \
			--fallocate-bytes 32M --copy-file-bytes 128M --zombie-max 1000 --$1 1 &
			sleep 3; until test -e /stop; do sleep 0.2; done; kill -ALRM $!; wait $!`,
		results: func(t *testing.T, g guest, dir string) map[string]string {
			log := g.sh(t, "head -n 40 "+dir+"/log")
			if !strings.Contains(log, " passed: 1:") || strings.Contains(log, " fail: ") {
				return map[string]string{"stressor": "failed\n" + log}
			}
			return map[string]string{"stressor": passed}
		},
	}.run(t)
}

var regressLine = regexp.MustCompile(`(?m)^(ok|not ok) +\d+ +[-+] (\S+)`)

// PostgreSQL's regression tests, in groups of up to 20 sessions.
func TestPostgreSQL(t *testing.T) {
	suite{
		parts: []string{"parallel_schedule"},
		cpus:  "1",
		script: `echo jit = off >settings; /usr/lib/postgresql/17/lib/pgxs/src/test/regress/pg_regress --bindir /usr/lib/postgresql/17/bin \
			--inputdir /opt/regress --expecteddir /opt/regress --dlpath /opt/regress --outputdir out --temp-instance instance --temp-config settings --schedule /opt/regress/$1`,
		results: func(t *testing.T, g guest, dir string) map[string]string {
			results := map[string]string{}
			for _, found := range regressLine.FindAllStringSubmatch(g.sh(t, "cat "+dir+"/log"), -1) {
				if results[found[2]] = passed; found[1] != "ok" {
					results[found[2]] = "failed\n" + g.sh(t, `diff /opt/regress/expected/$1.out `+dir+`/out/results/$1.out | head -n 20`, found[2])
				}
			}
			return results
		},
	}.run(t)
}
