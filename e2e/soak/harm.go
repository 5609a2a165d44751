package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// fault is one kind of harm. do repairs what it has done, also when ctx ends.
type fault struct {
	name string
	do   func(s *soak, ctx context.Context) error
}

var faults = []fault{
	{"agents killed", func(s *soak, _ context.Context) error {
		host := pick(s, s.nodes)
		return errors.Join(s.c.Lab.Kill(host, lab.RoleNode, unix.SIGKILL), s.c.Lab.Start(host))
	}},
	{"agents paused", func(s *soak, ctx context.Context) error { return s.still(ctx, pick(s, s.nodes), lab.RoleNode) }},
	{"hosts without power", func(s *soak, ctx context.Context) error { return s.dark(ctx, pick(s, s.nodes)) }},
	{"hosts lost beyond the takeover", (*soak).loseOwner},
	{"links between nodes cut", func(s *soak, ctx context.Context) error {
		a, b := pick(s, s.nodes), pick(s, s.nodes)
		if a == b {
			return nil
		}
		return s.cut(ctx, []string{a}, []string{b})
	}},
	{"nodes cut from masters", func(s *soak, ctx context.Context) error { return s.cut(ctx, []string{pick(s, s.nodes)}, masterNames()) }},
	{"nodes cut from one master", func(s *soak, ctx context.Context) error {
		return s.cut(ctx, []string{pick(s, s.nodes)}, []string{pick(s, masterNames())})
	}},
	{"leading masters killed", func(s *soak, ctx context.Context) error {
		who, err := s.api.Leader(ctx)
		if err != nil || who == "" {
			return quiet(ctx, err)
		}
		return errors.Join(s.c.Lab.Kill(who, lab.RoleMaster, unix.SIGKILL), s.c.Lab.Start(who))
	}},
	{"leading masters paused", func(s *soak, ctx context.Context) error {
		who, err := s.api.Leader(ctx)
		if err != nil || who == "" {
			return quiet(ctx, err)
		}
		return s.still(ctx, who, lab.RoleMaster)
	}},
	{"masters without power", func(s *soak, ctx context.Context) error { return s.dark(ctx, pick(s, masterNames())) }},
	{"masters cut from the others", func(s *soak, ctx context.Context) error {
		one := pick(s, masterNames())
		return s.cut(ctx, []string{one}, slices.DeleteFunc(masterNames(), func(m string) bool { return m == one }))
	}},
}

// torment does one fault after the other, with some seconds in between, until ctx ends.
func (s *soak) torment(ctx context.Context) error {
	for {
		if harness.Pause(ctx, s.within(time.Second, 8*time.Second)) != nil {
			return nil
		}
		f := pick(s, faults)
		s.tally.count(f.name)
		if err := f.do(s, ctx); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
	}
}

// long is a time that may be shorter or longer than a lease.
func (s *soak) long(ctx context.Context) {
	_ = harness.Pause(ctx, s.within(time.Second, 2*lease)) // the caller repairs all the same
}

func (s *soak) still(ctx context.Context, host, role string) error {
	if err := s.c.Lab.Kill(host, role, unix.SIGSTOP); err != nil {
		return err
	}
	s.long(ctx)
	return s.c.Lab.Kill(host, role, unix.SIGCONT)
}

func (s *soak) dark(ctx context.Context, host string) error {
	if err := s.c.Lab.Poweroff(host); err != nil {
		return err
	}
	s.long(ctx)
	return s.c.Lab.Start(host)
}

func (s *soak) cut(ctx context.Context, a, b []string) error {
	if err := s.c.Lab.Cut(ctx, a, b); err != nil {
		return quiet(ctx, err)
	}
	s.long(ctx)
	return s.c.Lab.Mend(context.WithoutCancel(ctx), a, b)
}

// quiet forgets an error that comes of the end of the time.
func quiet(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func masterNames() (names []string) {
	for i := range masters {
		names = append(names, fmt.Sprintf("m%d", i+1))
	}
	return names
}
