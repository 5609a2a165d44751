package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// help is what a command says of itself.
type help struct {
	text              string
	commands, aliases []string
	flags             map[string]flag // by long name
}

type flag struct {
	short, preset string
	value         string // such as NODE or dir|image; empty if it takes none
}

var (
	flagLine   = regexp.MustCompile(`^ +(?:(-\w), )?(--[\w-]+)( \S.*?)?(?:\[=.*?\])?  +(.*)$`)
	presetText = regexp.MustCompile(`\(default:? ([^()]*)\)`)
	optionWord = regexp.MustCompile(`\B--?\w[\w-]*`)
	markHidden = regexp.MustCompile(`MarkHidden\("([\w-]+)"\)`)
)

// compareFlags walks through the commands of a release's programs, and asks those in bin for the same.
func compareFlags(release, bin string) (changes []string, err error) {
	hidden, err := hiddenFlags(filepath.Join(release, "src"))
	if err != nil {
		return nil, err
	}
	for _, name := range []string{"vzmaster", "vznode", "vzctl-cluster"} {
		c := comparison{program{filepath.Join(release, "bin", name), name}, program{filepath.Join(bin, name), name}, hidden, nil}
		if err := c.walk(nil, help{}); err != nil {
			return nil, err
		}
		changes = append(changes, c.changes...)
	}
	for _, name := range []string{"vzctl", "vzlist", "vzmigrate"} { // their help has no fixed form
		old, errOld := program{filepath.Join(release, "bin/vzctl-cluster"), name}.help(nil)
		now, errNow := program{filepath.Join(bin, "vzctl-cluster"), name}.help(nil)
		if err := errors.Join(errOld, errNow); err != nil {
			return nil, err
		}
		for _, option := range optionWord.FindAllString(old.text, -1) {
			if !slices.Contains(optionWord.FindAllString(now.text, -1), option) {
				changes = append(changes, name+" "+option+": removed")
			}
		}
	}
	return changes, nil
}

type comparison struct {
	old, now program
	hidden   []string
	changes  []string
}

// walk compares a command and all below it. For a command that it does not know, cobra prints the help of its parent.
func (c *comparison) walk(command []string, parent help) error {
	note := func(format string, args ...any) {
		c.changes = append(c.changes, strings.Join(append([]string{c.now.name}, command...), " ")+fmt.Sprintf(format, args...))
	}
	old, err := c.old.help(command)
	if err != nil {
		return err
	}
	if len(old.flags) == 0 {
		return fmt.Errorf("%s %v: its help shows no flag", c.old.path, command)
	}
	now, err := c.now.help(command)
	if err != nil || now.text == parent.text {
		note(": removed")
		return nil
	}
	for _, alias := range old.aliases {
		if !slices.Contains(now.aliases, alias) {
			note(": its alias %s is removed", alias)
		}
	}
	for name, was := range old.flags {
		switch is, shown := now.flags[name]; {
		case !shown && !c.now.accepts(command, name):
			note(" %s: removed", name)
		case !shown:
		case was.short != "" && is.short != was.short:
			note(" %s: removed", was.short)
		case (is.value == "") != (was.value == ""):
			note(" %s: whether it takes a value has changed", name)
		case lostChoice(was.value, is.value) != "":
			note(" %s %s: removed", name, lostChoice(was.value, is.value))
		case is.preset != was.preset:
			note(" %s: default changed from %q to %q", name, was.preset, is.preset)
		}
	}
	for _, name := range c.hidden {
		if _, shown := old.flags[name]; !shown && c.old.accepts(command, name) && !c.now.accepts(command, name) {
			note(" %s: removed", name)
		}
	}
	for _, below := range old.commands {
		if err := c.walk(append(slices.Clone(command), below), now); err != nil {
			return err
		}
	}
	return nil
}

// lostChoice returns a word of a list such as dir|image that a flag no longer takes.
func lostChoice(was, is string) string {
	for choice := range strings.SplitSeq(was, "|") {
		if choice != was && !slices.Contains(strings.Split(is, "|"), choice) {
			return choice
		}
	}
	return ""
}

// parseHelp reads the help of cobra and pflag.
func parseHelp(text string) help {
	h, heading := help{text: text, flags: map[string]flag{}}, ""
	for line := range strings.SplitSeq(text, "\n") {
		words := strings.Fields(strings.ReplaceAll(line, ",", " "))
		switch m := flagLine.FindStringSubmatch(line); {
		case !strings.HasPrefix(line, " ") || len(words) == 0:
			heading = strings.ToLower(line)
		case m != nil && strings.HasSuffix(heading, "flags:"):
			f := flag{short: m[1], value: strings.TrimSpace(m[3])}
			if preset := presetText.FindStringSubmatch(m[4]); preset != nil {
				f.preset = preset[1]
			}
			h.flags[m[2]] = f
		case heading == "aliases:":
			h.aliases = words
		case strings.HasSuffix(heading, "commands:") && words[0] != "help":
			h.commands = append(h.commands, words[0])
		}
	}
	return h
}

// program is a file, and the name by which it is called.
type program struct{ path, name string }

// call runs it without a cluster to talk to.
func (p program) call(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, p.path, args...)
	cmd.Args[0], cmd.Env = p.name, []string{"HOME=/nonexistent"}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (p program) help(command []string) (help, error) {
	text, err := p.call(append(slices.Clone(command), "--help")...)
	if err != nil {
		return help{}, fmt.Errorf("%s %v --help: %w: %s", p.path, command, err, text)
	}
	return parseHelp(text), nil
}

// accepts tells whether a command knows a flag, which its help may leave out.
func (p program) accepts(command []string, name string) bool {
	text, _ := p.call(slices.Concat(command, []string{"--help", name})...) // it may miss the flag's value
	return !strings.Contains(text, "unknown flag: "+name)
}

// hiddenFlags lists the names of the flags that some command of a source tree hides.
func hiddenFlags(source string) (names []string, err error) {
	err = filepath.WalkDir(filepath.Join(source, "cmd"), func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" {
			return err
		}
		text, err := os.ReadFile(path)
		for _, m := range markHidden.FindAllSubmatch(text, -1) {
			names = append(names, "--"+string(m[1]))
		}
		return err
	})
	slices.Sort(names)
	return slices.Compact(names), err
}
