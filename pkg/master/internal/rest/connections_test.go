package rest_test

import (
	"net/http"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/pkg/internal/slots/slotstest"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rest"
)

func TestConnectionsOfOneSourceAreLimited(t *testing.T) {
	for rate, want := range map[int]int{0: int(limittest.Value(t, "REST connections from one address")), 400: 400} {
		s := must(rest.New(rest.Config{TLS: identitytest.Master("m1").HTTPS(nil), Page: http.NotFoundHandler(), Rate: rate}))
		if held := slotstest.Held(t, 500, s.Serve); held != want {
			t.Errorf("with --http-rate %d it keeps %d, want %d", rate, held, want)
		}
	}
}
