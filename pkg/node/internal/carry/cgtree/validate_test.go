package cgtree

import (
	"slices"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestValidate(t *testing.T) {
	root, own := Cgroup{Path: "."}, Owner{1000, 1005}
	limit := map[string]string{"memory.max": "4096"}
	if err := (Tree{root, {Path: "a.slice", Creator: own, Settings: limit}}).Validate(1000, 1999); err != nil {
		t.Error(err)
	}
	for name, tree := range map[string]Tree{
		"empty":                 {},
		"the container's limit": {{Path: ".", Settings: limit}},
		"the root once more":    {root, {Path: "a/..", Creator: own}},
		"a neighbour":           {root, {Path: "../102", Creator: own}},
		"a foreign owner":       {root, {Path: "a", Creator: Owner{2000, 1000}}},
		"an unknown file":       {root, {Path: "a", Creator: own, Settings: map[string]string{"cgroup.procs": "1"}}},
	} {
		if tree.Validate(1000, 1999) == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

func TestLimitOfCgroups(t *testing.T) {
	limittest.Try(t, "cgroups that a guest makes", func(_ *testing.T, n int64) error {
		return append(Tree{{Path: "."}}, slices.Repeat(Tree{{Path: "a"}}, int(n))...).Validate(1000, 1999)
	})
}
