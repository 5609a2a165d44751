package vm

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"
)

// mailSession is an IMAP connection with INBOX selected.
type mailSession struct {
	net.Conn
	lines *bufio.Scanner
}

// mailbox has two sessions with the Dovecot of debian-samba.
type mailbox struct {
	writer, reader mailSession
	messages       int
}

func (g *guest) openMailbox(t *testing.T) *mailbox {
	g.background(t, "dovecot -F")
	open := func() (s mailSession) {
		eventually(t, "Dovecot answers", func() bool {
			var err error
			s.Conn, err = net.DialTimeout("tcp", g.ip+":143", 5*time.Second)
			return err == nil
		})
		g.lab.t.Cleanup(func() { s.Close() })
		s.lines = bufio.NewScanner(s)
		s.ask(t, "LOGIN reader secret")
		s.ask(t, "SELECT INBOX")
		return s
	}
	return &mailbox{writer: open(), reader: open()}
}

// ask returns the lines before the answer, which must be OK.
func (s mailSession) ask(t *testing.T, command string) (said string) {
	t.Helper()
	must(t, s.SetDeadline(time.Now().Add(stepLimit)))
	_, err := fmt.Fprintf(s, "a %s\r\n", command)
	must(t, err)
	for s.lines.Scan() && !strings.HasPrefix(s.lines.Text(), "a ") {
		said += s.lines.Text() + "\n"
	}
	if !strings.HasPrefix(s.lines.Text(), "a OK") {
		t.Fatalf("%s: %s%s (%v)", command, said, s.lines.Text(), s.lines.Err())
	}
	return said
}

// deliver appends a message in one session, and finds it in the other.
func (m *mailbox) deliver(t *testing.T) {
	t.Helper()
	const message = "Subject: a\r\n\r\nb\r\n"
	m.writer.ask(t, fmt.Sprintf("APPEND INBOX {%d+}\r\n%s", len(message), message))
	m.messages++
	if said := m.reader.ask(t, "NOOP"); !strings.Contains(said, fmt.Sprintf("* %d EXISTS", m.messages)) {
		t.Errorf("message %d has not arrived: %s", m.messages, said)
	}
}
