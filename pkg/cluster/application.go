package cluster

import (
	"cmp"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Limits of an application container.
const (
	MaxImageConfig = 16 << 10 // bytes of an [Image] as JSON
	MaxEnv         = 32 << 10 // bytes of all variables in [Spec.Env]
)

// Image is how an OCI image asks to be run. Store format 6.
type Image struct {
	ID         string   `json:"id,omitempty"` // the digest of its configuration, which is the same in every registry and archive
	Entrypoint []string `json:"entrypoint,omitempty"`
	Command    []string `json:"command,omitempty"`
	Env        []string `json:"env,omitempty"`
	User       string   `json:"user,omitempty"`
	WorkDir    string   `json:"workdir,omitempty"`
	StopSignal string   `json:"stop_signal,omitempty"`
	Volumes    []string `json:"volumes,omitempty"` // the directories in which it keeps its data
}

// Clone returns a deep copy; nil of nil.
func (i *Image) Clone() *Image {
	if i == nil {
		return nil
	}
	c := *i
	c.Entrypoint, c.Command, c.Env, c.Volumes = slices.Clone(i.Entrypoint), slices.Clone(i.Command), slices.Clone(i.Env), slices.Clone(i.Volumes)
	return &c
}

// Validate checks that i can be stored. Whether it can run shows only together with a container's parameters.
func (i Image) Validate() error {
	if raw, _ := json.Marshal(i); len(raw) > MaxImageConfig { // it has only strings
		return &InvalidError{"image", fmt.Sprint(len(raw), " bytes"), fmt.Sprintf("its configuration is larger than %d KiB", MaxImageConfig>>10), "move large values into its files"}
	}
	return nil
}

// Overridden returns i with the parameters of s in the place of its own. As in Docker, another entrypoint drops the image's command, and an
// empty one stands for none.
func (i Image) Overridden(s Spec) Image {
	if len(s.Entrypoint) > 0 {
		i.Entrypoint, i.Command = s.Entrypoint, nil
	}
	if slices.Equal(i.Entrypoint, []string{""}) {
		i.Entrypoint = nil
	}
	if len(s.Command) > 0 {
		i.Command = s.Command
	}
	i.Env = withVariables(i.Env, s.Env)
	i.User, i.WorkDir, i.StopSignal = cmp.Or(s.User, i.User), cmp.Or(s.WorkDir, i.WorkDir), cmp.Or(s.StopSignal, i.StopSignal)
	return i
}

// Mounts tells whether a directory of the container lies on one of its volumes or bind mounts.
func (s Spec) Mounts(dir string) bool {
	dir = path.Join("/", dir)
	return slices.ContainsFunc(s.Volumes, func(v Volume) bool { return v.MountPoint != "" && inside(dir, v.MountPoint) }) ||
		slices.ContainsFunc(s.Binds, func(b Bind) bool { return inside(dir, b.MountPoint) })
}

// EnvName returns the name of a variable that is written as NAME=VALUE. Viewers get only that of each.
func EnvName(variable string) string {
	name, _, _ := strings.Cut(variable, "=")
	return name
}

// withVariables returns env with more, each in the place of the one with its name.
func withVariables(env, more []string) []string {
	env = slices.Clone(env)
	places := map[string]int{}
	for i, v := range slices.Backward(env) {
		places[EnvName(v)] = i
	}
	for _, v := range more {
		if i, ok := places[EnvName(v)]; ok {
			env[i] = v
		} else {
			places[EnvName(v)], env = len(env), append(env, v)
		}
	}
	return env
}

// editEnv applies an edit whose Remove has names.
func editEnv(env []string, e ListEdit) ([]string, error) {
	left := slices.Clone(env)
	for _, gone := range e.Remove {
		i := slices.IndexFunc(left, func(v string) bool { return EnvName(v) == EnvName(gone) })
		if i < 0 {
			return env, fmt.Errorf("cannot remove %s from %s: %w", clip(EnvName(gone)), e.Field, ErrNotInList)
		}
		left = slices.Delete(left, i, i+1)
	}
	if e.Clear {
		left = nil
	}
	return withVariables(left, e.Add), nil
}

// ofApplication makes the check of a parameter that only an application container has.
func ofApplication(own check) check {
	return func(p Param, s *Spec) error {
		if !s.Application {
			return &InvalidError{p.Flag, "", "only an application container has this parameter", "create it with --application or --image"}
		}
		return own(p, s)
	}
}

func isText(s string) bool { return utf8.ValidString(s) && !strings.ContainsRune(s, 0) }

func checkArguments(p Param, s *Spec) error {
	args := p.Value(s).Interface().([]string)
	if len(args) > maxArgs {
		return &InvalidError{p.Flag, strconv.Itoa(len(args)), fmt.Sprintf("more than %d arguments", maxArgs), "give fewer"}
	}
	if i := slices.IndexFunc(args, func(a string) bool { return len(a) > maxArgBytes || !isText(a) }); i >= 0 {
		return &InvalidError{p.Flag, args[i], fmt.Sprintf("an argument longer than %d bytes, not UTF-8 or with a NUL byte", maxArgBytes), "put it into a file"}
	}
	return nil
}

// checkEnv quotes no value, which may be a secret.
func checkEnv(p Param, s *Spec) error {
	size, seen := 0, map[string]bool{}
	for i, v := range s.Env {
		name, _, hasValue := strings.Cut(v, "=")
		switch size += len(v); {
		case !hasValue || name == "" || !isText(name) || strings.ContainsFunc(name, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }):
			return &InvalidError{p.Flag, fmt.Sprint("number ", i+1), "not NAME=VALUE with a name without blanks", "write it like TZ=UTC"}
		case !isText(v):
			return &InvalidError{p.Flag, name, "its value is not UTF-8, or has a NUL byte", "encode it, for example with base64"}
		case seen[name]:
			return &InvalidError{p.Flag, name, "it is given twice", "keep one"}
		case size > MaxEnv:
			return &InvalidError{p.Flag, name, fmt.Sprintf("the variables have more than %d KiB together", MaxEnv>>10), "put large values into files"}
		}
		seen[name] = true
	}
	return nil
}

var userRE = lazyRegexp(`^[^\s:\pC]{1,64}(:[^\s:\pC]{1,64})?$`)

func checkUser(p Param, s *Spec) error {
	if !userRE().MatchString(s.User) {
		return &InvalidError{p.Flag, s.User, "not USER or USER:GROUP, by name or by number", "write it like www-data or 1000:1000"}
	}
	return nil
}

func checkWorkDir(p Param, s *Spec) error {
	if !path.IsAbs(s.WorkDir) || len(s.WorkDir) > maxPath || !isText(s.WorkDir) {
		return &InvalidError{p.Flag, s.WorkDir, fmt.Sprintf("not an absolute path of at most %d bytes", maxPath), "write it like /srv/app"}
	}
	return nil
}

func checkStopSignal(_ Param, s *Spec) error {
	_, err := ParseSignal(s.StopSignal)
	return err
}

// signalNames are those of Linux on x86-64, from 1 on. The real-time signals are numbered as glibc does it.
var signalNames = strings.Fields("HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS")

const firstRealTime, lastSignal = 34, 64

// ParseSignal returns the number on a node of a signal such as SIGINT, int, 2 or SIGRTMIN+3. The error is an [InvalidError].
func ParseSignal(text string) (int, error) {
	name := strings.TrimPrefix(strings.ToUpper(text), "SIG")
	n := slices.Index(signalNames, name) + 1
	if AllDigits(text) {
		n, _ = strconv.Atoi(text) // too large a one is out of range
	}
	for i := range lastSignal - firstRealTime + 1 {
		switch name {
		case strings.TrimSuffix(fmt.Sprint("RTMIN+", i), "+0"):
			n = firstRealTime + i
		case strings.TrimSuffix(fmt.Sprint("RTMAX-", i), "-0"):
			n = lastSignal - i
		}
	}
	if n < 1 || n > lastSignal {
		return 0, &InvalidError{"stop-signal", text, "not a signal", "write it like SIGINT, SIGRTMIN+3 or 15"}
	}
	return n, nil
}
