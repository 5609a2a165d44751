package app

import (
	"strings"

	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// RulesFlag reads the kinds of rules that may be broken.
func RulesFlag(relax func(cluster.RuleKind)) *Param {
	return &Param{Kind: "RULE[,RULE...]", Parse: func(v string) error {
		for _, word := range specflags.SplitList(v) {
			if err := cluster.RuleKind(word).Validate(); err != nil {
				return err
			}
			relax(cluster.RuleKind(word))
		}
		return specflags.NonEmpty(strings.Join(specflags.SplitList(v), ""))
	}}
}
