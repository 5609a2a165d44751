package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/spf13/pflag"
	"golang.org/x/crypto/ssh"

	"github.com/vzcluster/vzcluster/pkg/cli"
)

// logins are passwords and ssh keys. They are written into the guest, and the cluster keeps no copy.
type logins struct {
	passwords []string // USER:PASSWORD
	keys      []string // lines of authorized_keys
}

var userRE = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_.-]{0,31}$`)

func (l *logins) register(f *pflag.FlagSet) {
	// Checked later: the parser's errors would quote the password.
	f.StringArrayVar(&l.passwords, "userpasswd", nil, "set a password, `USER:PASSWORD`, and create the user if needed; can be repeated")
	f.Var(&param{typ: "FILE|KEY", set: l.addKeys}, "ssh-key", "let root log in with these public keys; can be repeated")
}

func (l *logins) empty() bool { return len(l.passwords)+len(l.keys) == 0 }

func (l *logins) validate() error {
	for _, p := range l.passwords {
		user, password, _ := strings.Cut(p, ":")
		if !userRE.MatchString(user) || password == "" || len(password) > 511 || strings.ContainsAny(password, "\r\n\x00") {
			return cli.Errorf(cli.Usage, "--userpasswd: not USER:PASSWORD; give a user name, a colon, and a password of one line with 1 to 511 bytes")
		}
	}
	return nil
}

// addKeys takes a public key, or a file of them.
func (l *logins) addKeys(v string) (err error) {
	text := v
	if !isPublicKey(v) {
		if text, err = readText(v); err != nil {
			return err
		}
	}
	switch {
	case strings.Contains(text, "PRIVATE KEY") || strings.HasPrefix(text, "PuTTY-User-Key"):
		return errors.New("this is a private key; give the public one (.pub)")
	case strings.Contains(text, "BEGIN SSH2 PUBLIC KEY"):
		return errors.New("this is in the format of RFC 4716; convert it with 'ssh-keygen -i -f FILE'")
	}
	before := len(l.keys)
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		if !isPublicKey(line) {
			return fmt.Errorf("line %d is not a public key as in authorized_keys", i+1)
		}
		l.keys = append(l.keys, line)
	}
	if len(l.keys) == before {
		return errors.New("it has no public key")
	}
	return nil
}

func isPublicKey(line string) bool {
	_, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line))
	return err == nil
}

const (
	passwordScript = `has() { command -v "$1" >/dev/null; }
if id "$1" >/dev/null 2>&1; then :
elif has useradd; then useradd -m "$1"
elif has adduser; then adduser -D "$1"
else echo "it has no user $1, and neither useradd nor adduser" >&2; exit 1
fi
! has chpasswd || exec chpasswd
IFS= read -r line
printf '%s\n' "${line#*:}" "${line#*:}" | passwd "$1"`
	keysScript = `umask 077
file=/root/.ssh/authorized_keys
mkdir -p /root/.ssh
touch $file
[ -z "$(tail -c 1 $file)" ] || echo >>$file
while IFS= read -r key; do grep -qxF -e "$key" $file || printf '%s\n' "$key" >>$file; done`
)

// setLogins writes them into a container.
func (a *app) setLogins(ctx context.Context, d containerDoc, l *logins) error {
	if l.empty() {
		return nil
	}
	return a.whileRunning(ctx, d, func() error {
		for _, p := range l.passwords {
			user, _, _ := strings.Cut(p, ":")
			if err := a.shell(ctx, d.CTID, strings.NewReader(p+"\n"), io.Discard, passwordScript, user); err != nil {
				return err
			}
		}
		if len(l.keys) == 0 {
			return nil
		}
		return a.shell(ctx, d.CTID, strings.NewReader(strings.Join(l.keys, "\n")+"\n"), io.Discard, keysScript)
	})
}
