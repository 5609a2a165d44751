// Package slotstest fills the slots of a test's own server.
package slotstest

import (
	"net"
	"testing"
	"time"
)

// Crowd opens connections to addr from 127.0.0.2 that send nothing. It returns when the server has closed all but keeps of them.
func Crowd(t *testing.T, addr string, count, keeps int) {
	t.Helper()
	closed := make(chan struct{}, count)
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	for range count {
		c, err := dialer.DialContext(t.Context(), "tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		go func() {
			_, _ = c.Read(make([]byte, 1))
			closed <- struct{}{}
		}()
	}
	patience := time.After(time.Minute)
	for range count - keeps {
		select {
		case <-closed:
		case <-patience:
			t.Fatalf("%s keeps more than %d idle connections of one source", addr, keeps)
		}
	}
}
