package client

import (
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimitsOfPasswords(t *testing.T) {
	try := func(user, password int64) error {
		return Logins{Passwords: []Password{{strings.Repeat("u", int(user)), strings.Repeat("p", int(password))}}}.Validate()
	}
	limittest.Try(t, "user name with a password", func(_ *testing.T, n int64) error { return try(n, 1) })
	limittest.Try(t, "size of a password", func(_ *testing.T, n int64) error { return try(1, n) })
}
