package telemetry

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimitOfScrapes(t *testing.T) {
	limittest.Try(t, "requests for metrics at once", func(t *testing.T, n int64) (refusal error) {
		synctest.Test(t, func(*testing.T) {
			reg, release, codes := prometheus.NewRegistry(), make(chan struct{}), make(chan int)
			reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "slow"}, func() float64 { <-release; return 0 }))
			h := (&metrics{registry: reg}).handler()
			for range n {
				go func() {
					w := httptest.NewRecorder()
					h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
					codes <- w.Code
				}()
			}
			synctest.Wait()
			close(release)
			for range n {
				if code := <-codes; code != http.StatusOK {
					refusal = fmt.Errorf("status %d", code)
				}
			}
		})
		return refusal
	})
}
