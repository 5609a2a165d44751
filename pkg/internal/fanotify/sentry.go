package fanotify

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const patrolEvery = 200 * time.Millisecond

// Sentry notices when other processes change trees that are this one's alone. It keeps no file system busy. The zero value is ready.
type Sentry struct {
	mu         sync.Mutex
	posts      map[string]*post
	groups     map[uint64]*Group // by device
	patrolling bool
}

type post struct {
	dirs  map[string]uint64 // with their devices
	alarm func()
	found error
}

// Watch adds directories to those of a key. alarm is called once, in a goroutine of its own, when [Sentry.Release] has something to tell.
func (s *Sentry) Watch(key string, alarm func(), dirs ...string) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.posts == nil {
		s.posts, s.groups = map[string]*post{}, map[uint64]*Group{}
	}
	if s.read(); s.posts[key] == nil {
		s.posts[key] = &post{dirs: map[string]uint64{}, alarm: alarm}
	}
	for _, dir := range dirs {
		err = errors.Join(err, s.add(s.posts[key], dir))
	}
	if !s.patrolling {
		s.patrolling = true
		go s.patrol()
	}
	return err
}

func (s *Sentry) add(p *post, dir string) error {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return err
	}
	fd, dev, err := openDir(dir)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if s.groups[dev] == nil {
		g, err := New(unix.FAN_UNLIMITED_QUEUE)
		if err != nil {
			return err
		}
		s.groups[dev] = g
	}
	p.dirs[dir] = dev
	return s.groups[dev].Mark(fd, unix.FAN_MARK_FILESYSTEM, Changes&^unix.FAN_CLOSE_WRITE) // the kernel may close the files of a former user late
}

func openDir(dir string) (fd int, dev uint64, err error) {
	var st unix.Stat_t
	if fd, err = unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0); err == nil {
		if err = unix.Fstat(fd, &st); err != nil {
			unix.Close(fd)
		}
	}
	return fd, st.Dev, err
}

// Alarmed tells whether a change is known.
func (s *Sentry) Alarmed(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.posts[key] != nil && s.posts[key].found != nil
}

// Release ends the watch of a key, and returns the first change since its beginning, or nil.
func (s *Sentry) Release(key string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.posts[key]
	if p == nil {
		return nil
	}
	s.read()
	delete(s.posts, key)
	return p.found
}

func (s *Sentry) patrol() {
	for more := true; more; {
		time.Sleep(patrolEvery)
		s.mu.Lock()
		s.read()
		more = len(s.posts) > 0
		s.patrolling = more
		s.mu.Unlock()
	}
}

// watched is one directory of a post.
type watched struct {
	*post
	dir string
}

func (p *post) raise(err error) {
	if p.found == nil {
		p.found = err
		go p.alarm()
	}
}

func (s *Sentry) read() {
	on := map[uint64][]watched{}
	for _, p := range s.posts {
		for dir, dev := range p.dirs {
			on[dev] = append(on[dev], watched{p, dir})
		}
	}
	for dev, g := range s.groups {
		if len(on[dev]) == 0 {
			delete(s.groups, dev)
			go g.Close() // takes some milliseconds
			continue
		}
		byDir := map[Handle][]change{}
		err := g.Drain(func(e Event) {
			if e.Own {
				return
			}
			if about, err := Parse(e.Info); err == nil && about.Dir != "" {
				byDir[about.Dir] = append(byDir[about.Dir], change{about.Name, e.Mask&unix.FAN_DELETE != 0})
			}
		})
		if len(byDir) > 0 {
			blame(dev, on[dev], byDir)
		}
		for i := 0; err != nil && i < len(on[dev]); i++ {
			on[dev][i].raise(err)
		}
	}
}

type change struct {
	name    string
	removal bool
}

// blame finds the directories that changes on a device are in. One that is gone has raised an event in its parent.
func blame(dev uint64, all []watched, byDir map[Handle][]change) {
	mount := mountOf(dev, all[0].dir)
	if mount < 0 {
		return
	}
	defer unix.Close(mount)
	for h, changes := range byDir {
		fd, err := h.Open(mount)
		if err != nil {
			continue
		}
		dir, exists, _ := Path(fd)
		if unix.Close(fd); !exists {
			continue
		}
		for _, w := range all {
			if !within(dir, w.dir) && !within(w.dir, dir) {
				continue
			}
			if i := slices.IndexFunc(changes, func(c change) bool {
				path := filepath.Join(dir, c.name)
				return within(path, w.dir) || c.removal && within(w.dir, path)
			}); i >= 0 {
				w.raise(fmt.Errorf("another program has changed %q", filepath.Join(dir, changes[i].name)))
			}
		}
	}
}

func within(path, dir string) bool {
	_, ok := Below(path, dir)
	return ok
}

// mountOf opens what is left of a path on a device, or returns -1.
func mountOf(dev uint64, dir string) int {
	fd, has, err := openDir(dir)
	switch {
	case err != nil && dir != filepath.Dir(dir):
		return mountOf(dev, filepath.Dir(dir))
	case err != nil:
	case has == dev:
		return fd
	default:
		unix.Close(fd)
	}
	return -1
}
