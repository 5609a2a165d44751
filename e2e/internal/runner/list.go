package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v2"
)

// list is e2e/suites.yaml, whose comments explain the keys.
type list struct {
	Needs  map[string]*need
	Suites []*suite
}

type need struct {
	Setup   []string
	Command []string
	Minutes float64
	Needs   []string
	Uses    []string
	Guards  []string
}

// load is how a suite uses the processors.
type load string

const (
	waits    load = "waits"
	computes load = "computes"
	emulates load = "emulates"
	alone    load = "alone"
)

type suite struct {
	Name     string
	Groups   []string
	Minutes  float64
	Load     load
	Packages []string
	Tests    []string
	Again    bool
	Flags    []string
	Args     []string
	Env      []string
	Command  []string
	Skips    map[string]string
	Needs    []string
	Uses     []string
	Guards   []string

	dirs   []string // the packages that it runs
	others []string // their tests that other suites run
}

// baseNeed is what every suite needs.
const baseNeed = "base"

var (
	suiteName = regexp.MustCompile(`^[a-z0-9][a-z0-9-]*$`)
	testName  = regexp.MustCompile(`^\w+(/[\w-]+)*$`)
)

func parseList(text []byte, t *tree) (*list, error) {
	l := &list{}
	if err := yaml.UnmarshalStrict(text, l); err != nil {
		return nil, err
	}
	for name, n := range l.Needs {
		if n == nil {
			return nil, fmt.Errorf("need %s is empty", name)
		}
		if err := checkPaths(t, n.Uses, n.Guards); err != nil {
			return nil, fmt.Errorf("need %s: %w", name, err)
		}
		if slices.Contains(l.allNeeds(n.Needs), name) {
			return nil, fmt.Errorf("need %s needs itself", name)
		}
	}
	if slices.Contains(l.Suites, nil) {
		return nil, errors.New("a suite is empty")
	}
	for _, s := range l.Suites {
		if err := l.checkSuite(s, t); err != nil {
			return nil, fmt.Errorf("suite %q: %w", s.Name, err)
		}
	}
	return l, l.divide(t)
}

func (l *list) checkSuite(s *suite, t *tree) error {
	clashes := func(o *suite) bool { return o != s && o.Name == s.Name || slices.Contains(o.Groups, s.Name) }
	switch {
	case !suiteName.MatchString(s.Name) || slices.ContainsFunc(l.Suites, clashes):
		return errors.New("its name must be of a-z, 0-9 and dashes, and no other suite's or group's")
	case !(s.Minutes > 0):
		return errors.New("give its minutes")
	case !slices.Contains([]load{waits, computes, emulates, alone}, s.Load):
		return errors.New("its load must be waits, computes, emulates or alone")
	case (len(s.Packages) == 0) == (len(s.Command) == 0):
		return errors.New("give either packages or a command")
	case len(s.Guards) == 0:
		return errors.New("give the paths that it guards")
	}
	if err := checkPaths(t, slices.Concat(s.Packages, s.Uses), s.Guards); err != nil {
		return err
	}
	if len(s.Tests) == 0 {
		return nil
	}
	if len(s.Packages) != 1 || strings.HasSuffix(s.Packages[0], "/...") {
		return errors.New("tests can be named for a single package only")
	}
	for _, name := range s.Tests {
		if top, _, _ := strings.Cut(name, "/"); !testName.MatchString(name) || !slices.Contains(t.packages[t.match(s.Packages[0])[0]].tests, top) {
			return fmt.Errorf("%s has no test %s", s.Packages[0], name)
		}
	}
	return nil
}

func checkPaths(t *tree, patterns, guarded []string) error {
	for _, pattern := range patterns {
		if len(t.match(pattern)) == 0 {
			return fmt.Errorf("there is no package %s", pattern)
		}
	}
	for _, name := range guarded {
		if len(t.below(name)) == 0 {
			return fmt.Errorf("it guards %s, which does not exist", name)
		}
	}
	return nil
}

// divide gives each test to one suite: the one that names it, or else the one whose pattern for its package is the closest.
func (l *list) divide(t *tree) error {
	for _, dir := range t.tested() {
		var owner *suite
		var named []string
		closest := 0
		for _, s := range l.Suites {
			switch n := s.closeness(t, dir); {
			case n == 0:
			case s.Again:
				s.dirs = append(s.dirs, dir)
			case len(s.Tests) > 0:
				s.dirs, named = append(s.dirs, dir), append(named, s.Tests...)
			case n == closest:
				return fmt.Errorf("the suites %s and %s both run %s; mark one with 'again'", owner.Name, s.Name, dir)
			case n > closest:
				owner, closest = s, n
			}
		}
		rest := slices.DeleteFunc(slices.Clone(t.packages[dir].tests), func(name string) bool { return slices.Contains(named, name) })
		switch {
		case len(rest) == 0:
		case owner == nil || len(named) > 0 && !slices.Equal(owner.Packages, []string{"./" + dir}):
			return fmt.Errorf("no suite runs %s of %s: name it in one, or give that package a suite without 'tests'", rest[0], dir)
		default:
			owner.dirs, owner.others = append(owner.dirs, dir), append(owner.others, named...)
		}
	}
	for _, s := range l.Suites {
		if len(s.Command) == 0 && len(s.dirs) == 0 {
			return fmt.Errorf("suite %q has no test", s.Name)
		}
	}
	return nil
}

// closeness is the larger the more precisely the suite names a package; 0 if it does not.
func (s *suite) closeness(t *tree, dir string) (n int) {
	for _, pattern := range s.Packages {
		if top, below := strings.CutSuffix(pattern, "/..."); t.matches(pattern, dir) && below {
			n = max(n, len(top))
		} else if t.matches(pattern, dir) {
			n = max(n, len(top)+1)
		}
	}
	return n
}

// allNeeds returns the given needs and all that they need.
func (l *list) allNeeds(names []string) (all []string) {
	for names = slices.Clone(names); len(names) > 0; names = names[1:] {
		if !slices.Contains(all, names[0]) {
			all, names = append(all, names[0]), append(names, l.need(names[0]).Needs...)
		}
	}
	return all
}

// need returns a need by its name. One that the list does not describe is a need of scripts/deps.sh.
func (l *list) need(name string) *need {
	if n := l.Needs[name]; n != nil {
		return n
	}
	return &need{Setup: []string{name}, Minutes: 1.5}
}

// choose returns the suites that have one of the names or are in a group of that name. Without names it returns all.
func (l *list) choose(names []string) (suites []*suite, err error) {
	is := func(s *suite, name string) bool { return s.Name == name || slices.Contains(s.Groups, name) }
	for _, name := range names {
		if !slices.ContainsFunc(l.Suites, func(s *suite) bool { return is(s, name) }) {
			return nil, fmt.Errorf("there is no suite or group %q; 'make suites' lists them", name)
		}
	}
	for _, s := range l.Suites {
		if len(names) == 0 || slices.ContainsFunc(names, func(name string) bool { return is(s, name) }) {
			suites = append(suites, s)
		}
	}
	return suites, nil
}

// hashes tell the code that a suite has run from all other code.
type hashes struct {
	own  string // what it runs, its packages, and the paths that it guards
	used string // all that they import, and what its needs are made of
}

func (l *list) hash(s *suite, t *tree) hashes {
	own, used := map[string]bool{}, map[string]bool{}
	add := func(set map[string]bool, guarded, patterns []string) {
		for _, g := range guarded {
			for _, name := range t.below(g) {
				set[name] = true
			}
		}
		for _, pattern := range patterns {
			for _, dir := range t.match(pattern) {
				t.addPackage(used, dir)
			}
		}
	}
	add(own, s.Guards, s.Uses)
	for _, dir := range s.dirs {
		if p := t.packages[dir]; p != nil {
			for _, name := range slices.Concat(p.files, p.testFiles) {
				own[name] = true
			}
			t.addPackage(used, dir)
			t.addImports(used, p.testImports)
		}
	}
	var setup []any
	for _, name := range l.allNeeds(append([]string{baseNeed}, s.Needs...)) {
		n := l.need(name)
		add(used, n.Guards, n.Uses)
		setup = append(setup, n.Setup, n.Command)
	}
	return hashes{t.sum(fmt.Sprintf("%q", []any{s.dirs, s.Tests, s.others, s.Flags, s.Args, s.Env, s.Command, s.Skips}), own), t.sum(fmt.Sprintf("%q", setup), used)}
}
