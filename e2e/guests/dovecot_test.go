package guests

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

// mailClient keeps two sessions on one mailbox, and appends five messages a second while there is no /pause.
const mailClient = `import imaplib, os, sys, time
writer, reader = sessions = [imaplib.IMAP4(sys.argv[1]) for _ in range(2)]
for s in sessions: s.login("reader", "secret"); s.select()
n = 0
while not time.sleep(.2):
	if os.path.exists("/pause"): open("/paused", "w").close(); continue
	n += 1
	answer = writer.append("INBOX", None, None, b"Subject: a\r\n\r\nb\r\n"); assert answer[0] == "OK", answer
	answer = reader.noop(); assert answer[0] == "OK" and int(reader.response("EXISTS")[1][-1]) == n, answer
	print("appended", flush=True)`

// mailUser is a guest that runs mailClient.
type mailUser struct{ *guest }

func startMail(t *testing.T, layout string) (server *guest, client mailUser) {
	template := groups[1].template().use(t)
	server, client = createIdle(t, template, "n1", "--layout="+layout), mailUser{create(t, template, "n3", "--init", "/bin/sleep infinity")}
	server.sh(t, dovecotSetup+"\nsystemctl start dovecot")
	must(t, "exec", client.name, "--", "sh", "-c", `: >/mail.log; setsid sh -c 'python3 -c "$0" $1; echo ended' "$0" $1 </dev/null >>/mail.log 2>&1 &`, mailClient, server.ip)
	client.unharmed(t)
	return server, client
}

// outcome waits for five more messages, and returns nothing; or the client's last words.
func (u mailUser) outcome(t *testing.T) string {
	t.Helper()
	u.until(t, "rm -f /pause /paused; grep -q ended /mail.log || test $(wc -l </mail.log) -ge $(("+u.sh(t, "wc -l </mail.log")+" + 5))")
	return u.sh(t, "grep -v appended /mail.log || true")
}

func (u mailUser) unharmed(t *testing.T) {
	t.Helper()
	if words := u.outcome(t); words != "" {
		t.Fatal(words)
	}
}

// Dovecot knows its open indexes by inode and device number.
func TestDovecot(t *testing.T) {
	t.Run("directory", func(t *testing.T) {
		server, client := startMail(t, "dir")
		fails(t, []string{"migrate", server.name, "--to", "n2"}, "Dovecot takes for corrupt when the volume's inode numbers change")
		client.unharmed(t)
	})

	// One kernel gives no two file systems the same device number, so a node of the lab gets an image's number only when no other has it.
	t.Run("image", func(t *testing.T) {
		server, client := startMail(t, "image")
		const identity = "stat -c '%d %i' / /mail/reader/Maildir/dovecot.index.log"
		before := server.sh(t, identity)
		kept := func(how string) {
			t.Helper()
			if after := server.sh(t, identity); after != before {
				t.Fatalf("after %s the numbers are %q, want %q", how, after, before)
			}
			client.unharmed(t)
		}
		// A source removes its copy after the migration has ended.
		released := func() {
			device, _ := strconv.ParseUint(strings.Fields(before)[0], 10, 64)
			harness.Await(t, t.Context(), "the source has given up the loop device", func() error {
				if _, err := os.Stat(fmt.Sprintf("/sys/dev/block/%d:%d/loop", unix.Major(device), unix.Minor(device))); err == nil {
					return errors.New("it is attached")
				}
				return nil
			})
		}
		fails(t, []string{"migrate", server.name, "--to", "n2"}, "Dovecot takes for corrupt when the volume's device number changes")
		kept("a refusal")

		must(t, "set", server.name, "--allow-inode-change", "yes")
		must(t, "suspend", server.name)
		must(t, "migrate", server.name, "--to", "n2")
		released()
		must(t, "resume", server.name)
		kept("a move of the saved memory")

		client.until(t, ": >/pause; test -e /paused")
		server.destination = "n3"
		server.migrate(t)
		released()
		server.destination = "n1"
		server.migrate(t)
		kept("two live moves")

		server.destination = "n2"
		server.migrate(t)
		if words := client.outcome(t); !strings.Contains(words, "ended") {
			t.Errorf("Dovecot has survived another device number, so the blocker is needless: %q", words)
		} else {
			t.Log(words, server.sh(t, "journalctl -u dovecot -p err -n 5 -o cat"))
		}
	})
}
