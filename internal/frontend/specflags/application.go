package specflags

import (
	"errors"
	"os"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// env reads a variable. One without a value gets that of this process, which keeps it out of the list of processes and the shell's history.
func (s *Flags) env(v string) error {
	if !strings.Contains(v, "=") {
		value, set := os.LookupEnv(v)
		if !set {
			return errors.New("not NAME=VALUE, and no variable of this name is set here")
		}
		v += "=" + value
	}
	s.Attach.env.Add = append(s.Attach.env.Add, v)
	return nil
}

// TakeCommand makes the words after -- the application's command.
func (s *Flags) TakeCommand(words []string) error {
	if len(words) == 0 {
		return nil
	}
	if len(s.Spec.Command) > 0 {
		return Usage(errors.New("a command was given both with --command and after --; keep one"))
	}
	s.Spec.Command = words
	s.give(cluster.FieldCommand)
	return nil
}

// anyWord takes the empty word too.
func anyWord(v string) (string, error) { return v, nil }
