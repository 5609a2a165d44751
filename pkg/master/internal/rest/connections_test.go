package rest_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/internal/slots/slotstest"
	"github.com/vzcluster/vzcluster/pkg/master"
)

func TestOneSourceCannotTakeAllConnections(t *testing.T) {
	r := newRig(t, func(c *master.HTTPConfig) { c.Rate = 0 })
	for _, url := range r.urls {
		slotstest.Crowd(t, strings.TrimPrefix(url, "https://"), 1100, 256)
	}
	r.admin().want(http.StatusOK, "GET /v1/status", "")
}
