package rpctest

import "testing"

func TestNoAddressIsGivenTwice(t *testing.T) {
	given := map[string]bool{}
	for range 1000 {
		addr := FreeAddr(t)
		if given[addr] {
			t.Fatalf("%s again, after %d", addr, len(given))
		}
		given[addr] = true
	}
}
