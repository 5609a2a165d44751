package main

import (
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/node"
)

func TestLimitOfTheDeadline(t *testing.T) {
	limittest.Try(t, "`--shutdown-deadline`", func(_ *testing.T, n int64) error {
		return (&shutdownFlags{action: "evacuate", deadline: time.Duration(n)}).apply(new(node.Config))
	})
}
