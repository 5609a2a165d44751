package descriptors

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/tty"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Arm implements [carry.Armer].
func (*Kinds) Arm(g *carry.Guest) error {
	return g.EachSleeper(func(p *carry.Process) { controlledBy([]*carry.Process{p}, 0) })
}

// Dumped implements [carry.Editor]. It gives the console its session. Of a terminal whose master is outside, CRIU asks only the first
// process that has it open, and the kernel answers only members of the session. But that process may be init, beside a getty.
func (*Kinds) Dumped(g *carry.Guest, images string) error {
	img, err := criuimg.Open(filepath.Join(images, "tty-info.img"), &tty.TtyInfoEntry{})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	changed := false
	for _, e := range img.Entries {
		known := func(other *tty.TtyInfoEntry) bool {
			return other.Termios != nil && other.Pty != nil && other.Pty.GetIndex() == e.Pty.GetIndex() && other.GetSid() != 0
		}
		if e.Pty == nil || e.Termios == nil || slices.ContainsFunc(img.Entries, known) { // without settings it was hung up
			continue
		}
		all, err := g.Processes()
		if err != nil {
			return err
		}
		if session, group := controlledBy(all, e.GetRdev()); session != 0 {
			e.Sid, e.Pgrp, changed = &session, &group, true
		}
	}
	if !changed {
		return nil
	}
	return img.Save()
}

// controlledBy returns the session and the foreground group of a terminal, by their ids in the container; 0 if it has no session.
func controlledBy(all []*carry.Process, device uint32) (session, group uint32) {
	for _, p := range all {
		type key struct{}
		type membership struct {
			terminal uint32
			leader   bool
		}
		m := carry.Remember(p, key{}, func() (m membership) { m.terminal, m.leader, _ = sessionOf(p); return m })
		terminal, leader := m.terminal, m.leader
		if terminal != device {
			continue
		}
		if leader {
			session = uint32(p.PID)
		}
		if st, err := proc.ReadStat(p.Host); err == nil && st.Group == st.Foreground {
			ids := proc.Field(p.Status, "NSpgid") // the innermost comes last
			id, _ := strconv.Atoi(ids[strings.LastIndexAny(ids, " \t")+1:])
			group = uint32(id)
		}
	}
	if group == 0 { // it has ended
		group = session
	}
	return session, group
}
