package api

import (
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
)

// search are words in lower case. A record matches if each of them is part of one of its texts.
type search []string

func searchWords(text string) (search, error) {
	if len(text) > 200 {
		return nil, rpcerr.Invalid("search", text, "longer than 200 bytes", "shorten it")
	}
	return strings.Fields(strings.ToLower(text)), nil
}

func (s search) in(texts []string) bool {
	for _, word := range s {
		if !slices.ContainsFunc(texts, func(t string) bool { return strings.Contains(strings.ToLower(t), word) }) {
			return false
		}
	}
	return true
}

func (s search) container(c *cluster.Container, status cluster.ContainerState) bool {
	return len(s) == 0 || s.in(slices.Concat([]string{c.CTID, c.Name, c.Spec.Hostname, c.Node, string(status), c.Spec.Template}, c.Spec.Net.Addresses, c.Spec.Tags))
}

func (s search) node(n *cluster.Node) bool {
	texts := []string{n.Name, string(n.State), string(n.Maintenance.State)}
	for k, v := range n.Labels {
		texts = append(texts, k+"="+v)
	}
	return s.in(texts)
}
