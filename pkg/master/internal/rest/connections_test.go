package rest_test

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/internal/slots/slotstest"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rest"
)

// The tests run in virtual time, and the certificates do not.
var (
	servingSince = time.Now()
	servingCA    = must(identity.NewAuthority("public", nil, servingSince))
)

func serving(rate int, page http.HandlerFunc) slotstest.Server {
	cert := must(servingCA.IssueHTTPS([]string{"127.0.0.1"}, servingSince))
	return must(rest.New(rest.Config{TLS: &tls.Config{Certificates: []tls.Certificate{*cert}}, Page: page, Rate: rate})).Serve
}

func send(raw net.Conn, request string) net.Conn {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(servingCA.PEM()))
	c := tls.Client(raw, &tls.Config{RootCAs: roots, ServerName: "127.0.0.1", Time: func() time.Time { return servingSince }})
	_, _ = io.WriteString(c, request) // see the answer
	return c
}

func TestLimitsOfConnections(t *testing.T) {
	s := serving(0, http.NotFound)
	limittest.Try(t, "REST connections from one address", func(t *testing.T, n int64) error { return s.Keeps(t, n, 1, nil) })
	limittest.Try(t, "REST connections", func(t *testing.T, n int64) error { return s.Keeps(t, n, n, nil) })
}

func TestLimitsOfRequests(t *testing.T) {
	s := serving(0, http.NotFound)
	if raised := serving(400, http.NotFound); raised.Keeps(t, 400, 1, nil) != nil || raised.Keeps(t, 401, 1, nil) == nil {
		t.Error("with --http-rate 400 it does not keep 400")
	}
	const get = "GET / HTTP/1.1\r\nHost: x\r\n"
	limittest.Measured(t, "time to send the headers", s.Lasts(t, func(c net.Conn) { send(c, get) }))
	limittest.Measured(t, "time between two REST requests", s.Lasts(t, func(c net.Conn) { send(c, get+"\r\n") }))

	most := int(limittest.Value(t, "headers of a REST request"))
	for size, want := range map[int]int{most: 404, most + 4<<10 + 1: 431} {
		s.Talk(t, 1, func(dial func() net.Conn) {
			c := send(dial(), get+"X: "+strings.Repeat("x", size-len(get)-7)+"\r\n\r\n")
			if resp, err := http.ReadResponse(bufio.NewReader(c), nil); err != nil || resp.StatusCode != want {
				t.Errorf("headers of %d bytes: %v, %v", size, resp, err)
			}
		})
	}

	for request, stall := range map[string]http.HandlerFunc{
		"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\n": func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) },
		get + "\r\n": func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, 1<<20)) },
	} {
		var took atomic.Int64
		serving(0, func(w http.ResponseWriter, r *http.Request) {
			begun := time.Now()
			stall(w, r)
			took.Store(int64(time.Since(begun)))
		}).Talk(t, 1, func(dial func() net.Conn) { send(dial(), request); time.Sleep(time.Hour) })
		limittest.Measured(t, "time to send a body, or to read an answer", time.Duration(took.Load()).Truncate(10*time.Second)) // TLS takes 5 s to give up a connection
	}
}

func TestLimitsOfRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := must(rest.New(rest.Config{Page: http.NotFoundHandler()}))
		answered := func() (n int) {
			for ; n < 1e4; n++ {
				req, answer := httptest.NewRequest("GET", "/", nil), httptest.NewRecorder()
				req.RemoteAddr = fmt.Sprintf("[2001:db8::%d]:1", n)
				if s.ServeHTTP(answer, req); answer.Code == http.StatusTooManyRequests {
					break
				}
			}
			return n
		}
		limittest.Measured(t, "REST requests from one address at once", answered())
		time.Sleep(time.Second)
		limittest.Measured(t, "further ones in each second", answered())
	})
}
