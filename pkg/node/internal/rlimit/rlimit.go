// Package rlimit decides the resource limits that a container's processes begin with, and which ones this host can restore.
package rlimit

import (
	"errors"
	"fmt"
	"math/bits"
	"os"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

const unlimited = unix.RLIM_INFINITY

// Limit is that of one resource.
type Limit struct {
	Name       string
	Soft, Hard uint64

	byMemory bool // a host's default follows its memory
	// summed: the limit of whoever makes a user namespace applies to the sum of all namespaces of that user. With the default, all
	// containers together would have nine message queues.
	summed bool
}

// Limits are by the number of the resource.
type Limits [unix.RLIMIT_RTTIME + 1]Limit

// standard has the defaults of Linux and systemd, where they are constants. A container's cgroup limits its processes.
var standard = Limits{
	unix.RLIMIT_CPU:        {Name: "cpu", Soft: unlimited, Hard: unlimited},
	unix.RLIMIT_FSIZE:      {Name: "fsize", Soft: unlimited, Hard: unlimited},
	unix.RLIMIT_DATA:       {Name: "data", Soft: unlimited, Hard: unlimited},
	unix.RLIMIT_STACK:      {Name: "stack", Soft: 8 << 20, Hard: unlimited},
	unix.RLIMIT_CORE:       {Name: "core", Hard: unlimited},
	unix.RLIMIT_RSS:        {Name: "rss", Soft: unlimited, Hard: unlimited},
	unix.RLIMIT_NPROC:      {Name: "nproc", Soft: unlimited, Hard: unlimited, byMemory: true, summed: true},
	unix.RLIMIT_NOFILE:     {Name: "nofile", Soft: 1024, Hard: 1048576}, // fs.nr_open; podman asks for that much, and a guest cannot raise it
	unix.RLIMIT_MEMLOCK:    {Name: "memlock", Soft: 8 << 20, Hard: 8 << 20, summed: true},
	unix.RLIMIT_AS:         {Name: "as", Soft: unlimited, Hard: unlimited},
	unix.RLIMIT_LOCKS:      {Name: "locks", Soft: unlimited, Hard: unlimited},
	unix.RLIMIT_SIGPENDING: {Name: "sigpending", Soft: 65536, Hard: 65536, byMemory: true, summed: true},
	unix.RLIMIT_MSGQUEUE:   {Name: "msgqueue", Soft: 819200, Hard: 819200, summed: true},
	unix.RLIMIT_NICE:       {Name: "nice"},
	unix.RLIMIT_RTPRIO:     {Name: "rtprio"},
	unix.RLIMIT_RTTIME:     {Name: "rttime", Soft: unlimited, Hard: unlimited},
}

// Name is that of a resource for prlimit(1).
func Name(resource int) string { return standard[resource].Name }

// Ceilings are the highest hard limits that a restore can give, by the number of the resource.
type Ceilings [len(standard)]uint64

func own() (c Ceilings) {
	for resource := range c {
		var l unix.Rlimit
		_ = unix.Prlimit(0, resource, nil, &l) // fails only for an unknown resource
		c[resource] = l.Max
	}
	return c
}

// given is what this process had before [Lift].
var given = sync.OnceValue(own)

// Lift raises the limits of this process, which a restore inherits: in a user namespace nobody can raise one. It needs CAP_SYS_RESOURCE.
var Lift = sync.OnceValue(func() (err error) {
	for resource, had := range given() {
		var l unix.Rlimit
		want := standard[resource]
		_ = unix.Prlimit(0, resource, nil, &l)
		if l.Max = max(had, want.Hard); want.summed {
			l.Cur, l.Max = unlimited, unlimited
		} else if l.Max == had || resource == unix.RLIMIT_NOFILE { // see Here
			continue
		}
		if unix.Prlimit(0, resource, &l, nil) != nil {
			err = errors.New("the agent lacks CAP_SYS_RESOURCE")
		}
	}
	return err
})

// Here returns the ceilings of this host.
func Here() Ceilings {
	lifted := Lift() == nil
	c := own()
	// CRIU raises this one itself if it may. Go passes a soft limit of its own to all children of a process that has set it.
	text, _ := os.ReadFile("/proc/sys/fs/nr_open")
	if most, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil && (lifted && mayRaise() || most < c[unix.RLIMIT_NOFILE]) {
		c[unix.RLIMIT_NOFILE] = most
	}
	return c
}

func mayRaise() bool {
	header, caps := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	return unix.Capget(&header, &caps[0]) == nil && caps[0].Effective&(1<<unix.CAP_SYS_RESOURCE) != 0
}

// ForGuests returns the limits of a new process in a container. lifted: every agent of the cluster calls [Lift].
func ForGuests(lifted bool) Limits {
	c := Here()
	if !lifted {
		for resource, had := range given() {
			c[resource] = min(c[resource], had)
		}
	}
	return c.fit()
}

// fit lowers the standard limits to the ceilings. Where those follow the host's memory it rounds down, so that similar hosts agree.
func (c Ceilings) fit() Limits {
	all := standard
	for resource, most := range c {
		if l := &all[resource]; most < l.Hard {
			if l.byMemory && most > 0 {
				most = 1 << (bits.Len64(most) - 1)
			}
			l.Soft, l.Hard = min(l.Soft, most), most
		}
	}
	return all
}

const wordPrefix = "rlimit:"

// Words is how an agent tells its ceilings to another.
func (c Ceilings) Words() (words []string) {
	for resource, most := range c {
		if most != unlimited {
			words = append(words, fmt.Sprintf("%s%s=%d", wordPrefix, Name(resource), most))
		}
	}
	return words
}

// Parse finds [Ceilings.Words] among others. A resource without a word has no ceiling.
func Parse(words []string) (c Ceilings) {
	for resource := range c {
		c[resource] = unlimited
		prefix := wordPrefix + Name(resource) + "="
		for _, word := range words {
			if text, ok := strings.CutPrefix(word, prefix); ok {
				c[resource], _ = strconv.ParseUint(text, 10, 64) // 0 refuses
			}
		}
	}
	return c
}

// Exceeded returns the first resource of which a process has a hard limit above the ceiling, and that limit.
func (c Ceilings) Exceeded(pid int) (resource int, hard uint64, found bool) {
	for resource, most := range c {
		var l unix.Rlimit
		if most != unlimited && unix.Prlimit(pid, resource, nil, &l) == nil && l.Max > most {
			return resource, l.Max, true
		}
	}
	return 0, 0, false
}

// Text is a limit as prlimit(1) takes it.
func Text(limit uint64) string {
	if limit == unlimited {
		return "unlimited"
	}
	return strconv.FormatUint(limit, 10)
}
