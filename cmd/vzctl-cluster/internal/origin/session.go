package origin

import (
	"bufio"
	"context"
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/internal/wait"
)

//go:embed host.sh
var script string

// Silence is how long the host waits for a word from us before it gives up.
const Silence = time.Minute

// exitRevived is how the script says that it has started the container again.
const exitRevived = 70

// maxRecord bounds a record of a reply, in bytes.
const maxRecord = 8 << 20

// Address names a container on another host.
type Address struct{ User, Host, Port, Name string }

var nameRE = regexp.MustCompile(`^\w[\w.-]*$`)

// ParseAddress reads ssh://[USER@]HOST[:PORT]/CTID.
func ParseAddress(text string) (Address, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "ssh" || u.Hostname() == "" || u.Hostname()[0] == '-' || u.RawQuery+u.Fragment != "" || !nameRE.MatchString(strings.Trim(u.Path, "/")) {
		return Address{}, errors.New("not ssh://[USER@]HOST[:PORT]/CTID, such as ssh://root@pve1/101")
	}
	if _, given := u.User.Password(); given {
		return Address{}, errors.New("it holds a password; leave that out, and ssh asks for it")
	}
	return Address{u.User.Username(), u.Hostname(), u.Port(), strings.Trim(u.Path, "/")}, nil
}

// ErrLost says that the connection has ended.
var ErrLost = errors.New("the ssh connection failed")

// session is one run of host.sh. After an error it is closed.
type session struct {
	cmd    *exec.Cmd
	out    *bufio.Reader
	stderr tail
	token  string

	mu sync.Mutex // of in
	in io.WriteCloser

	once   sync.Once
	closed chan struct{}
	cause  error // why it has ended
}

// tail keeps the end of what is written.
type tail struct{ text []byte }

func (t *tail) Write(p []byte) (int, error) {
	t.text = append(t.text, p...)
	t.text = t.text[max(0, len(t.text)-800):]
	return len(p), nil
}

func dial(ctx context.Context, to Address, platform string) (_ *session, err error) {
	args := []string{"-T", "-o", "ConnectTimeout=30", "-o", "ServerAliveInterval=10", "-o", "ServerAliveCountMax=3"}
	if to.User != "" {
		args = append(args, "-l", to.User)
	}
	if to.Port != "" {
		args = append(args, "-p", to.Port)
	}
	s := &session{token: rand.Text(), closed: make(chan struct{})}
	s.cmd = exec.Command("ssh", append(args, "--", to.Host, `bash -c 'IFS= read -r -d "" s && eval "$s"'`)...)
	s.cmd.Stderr, s.cmd.WaitDelay = &s.stderr, time.Second
	if s.in, err = s.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := s.cmd.StdoutPipe()
	if err == nil {
		err = s.cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("%w; install an ssh client", err)
	}
	s.out = bufio.NewReaderSize(out, maxRecord)
	defer s.interruptBy(ctx)()
	s.write(script + "\n" + words("serve", s.token, to.Name, strconv.Itoa(int(Silence.Seconds())), platform))
	if err := s.each(func(string) error { return nil }); err != nil { // what the login prints
		return nil, err
	}
	go s.keepAlive()
	return s, nil
}

func (s *session) keepAlive() {
	for tick := time.Tick(Silence / 6); ; {
		select {
		case <-tick:
			s.write(words())
		case <-s.closed:
			return
		}
	}
}

// interruptBy ends the session if the context ends before stop is called.
func (s *session) interruptBy(ctx context.Context) (stop func()) {
	spare := context.AfterFunc(ctx, func() { _ = s.cmd.Process.Kill() }) // it may have ended
	return func() {
		if spare() && s.isClosed() && errors.Is(s.close(), ErrLost) {
			wait.ForInterrupt(ctx)
		}
	}
}

// words makes a command that the shell reads as exactly these words.
func words(all ...string) string {
	var b strings.Builder
	for _, w := range all {
		b.WriteString("'" + strings.ReplaceAll(w, "'", `'\''`) + "' ")
	}
	return b.String() + "\x00"
}

// write reports no error: the next read finds out more.
func (s *session) write(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, _ = io.WriteString(s.in, text)
}

// each reads the records of a reply.
func (s *session) each(visit func(string) error) error {
	for {
		raw, err := s.out.ReadSlice(0)
		if errors.Is(err, bufio.ErrBufferFull) {
			return s.abort(fmt.Errorf("a part of its answer has more than %d MiB", maxRecord>>20))
		}
		if err != nil {
			return s.close()
		}
		record := string(raw[:len(raw)-1])
		if record == s.token {
			return nil
		}
		if err := visit(record); err != nil {
			return s.abort(err)
		}
	}
}

// call runs a command whose reply has so many records.
func (s *session) call(records int, command ...string) (reply []string, err error) {
	s.write(words(command...))
	err = s.each(func(record string) error {
		if reply = append(reply, record); len(reply) > records {
			return errUnexpected
		}
		return nil
	})
	if err == nil && len(reply) < records {
		err = s.abort(errUnexpected)
	}
	return reply, err
}

var errUnexpected = errors.New("its answer cannot be read")

// abort closes the session for a reason of ours.
func (s *session) abort(why error) error {
	_ = s.close() // it follows from why
	return why
}

// close ends the session, and returns what the other end has said of that. A host that can be reached is given time to clean up.
func (s *session) close() error {
	s.once.Do(func() {
		close(s.closed)
		kill := time.AfterFunc(Silence, func() { _ = s.cmd.Process.Kill() })
		defer kill.Stop()
		s.in.Close()
		_, _ = io.Copy(io.Discard, s.out) // the rest of a reply
		_ = s.cmd.Wait()                  // its status is looked at
		said := strings.Join(strings.Fields(string(s.stderr.text)), " ")
		switch code := s.cmd.ProcessState.ExitCode(); {
		case code > 0 && code != 255 && said != "":
			s.cause = errors.New(said)
		case said != "":
			s.cause = fmt.Errorf("%w: %s", ErrLost, said)
		default:
			s.cause = ErrLost
		}
	})
	return s.cause
}

func (s *session) isClosed() bool {
	select {
	case <-s.closed:
		return true
	default:
		return false
	}
}
