package schedule

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimitOfExpressions(t *testing.T) {
	limittest.Try(t, "size of a cron expression", func(_ *testing.T, n int64) error {
		_, err := Next(strings.Repeat("0", int(n)-8)+" * * * *", time.Now())
		return err
	})
}
