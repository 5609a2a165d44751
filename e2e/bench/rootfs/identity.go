package main

import (
	"errors"
	"os"
	"time"

	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
)

// What a process at one end is: its key with its certificate, and whom it trusts.
const (
	identityEnv = "VZ_BENCH_IDENTITY"
	trustEnv    = "VZ_BENCH_TRUST"
)

// identities make both hosts nodes of one cluster, for this run alone. They are returned as environment variables.
func identities() map[string][]string {
	ca := identitytest.New(time.Now())
	all := make(map[string][]string)
	for i, host := range []string{source, target} {
		key, chain := ca.Issue(identity.Node, host, uint64(i+1)).Split()
		all[host] = []string{identityEnv + "=" + key + chain, trustEnv + "=" + ca.PEM()}
	}
	return all
}

// self is the identity that this process was given.
func self() (*identity.Identity, error) {
	text, trust := os.Getenv(identityEnv), os.Getenv(trustEnv)
	if text == "" || trust == "" {
		return nil, errors.New("vzbenchrootfs starts this by itself, on the hosts of its lab")
	}
	return identity.Parse([]byte(text), []byte(trust))
}
