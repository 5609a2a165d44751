package cluster

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestOverridden(t *testing.T) {
	image := Image{Entrypoint: []string{"entry"}, Command: []string{"serve"}, Env: []string{"A=1", "B=2"}, User: "app"}
	for want, s := range map[string]Spec{
		"[entry serve] [A=1 B=2] app":      {},
		"[entry x y] [A=1 B=2] root":       {Command: []string{"x", "y"}, User: "root"},
		"[other] [A=1 B=2] app":            {Entrypoint: []string{"other"}},
		"[x] [A=1 B=2] app":                {Entrypoint: []string{""}, Command: []string{"x"}},
		"[entry serve] [A= B=2 C=a=b] app": {Env: []string{"C=a=b", "A="}},
	} {
		i := image.Overridden(s)
		if got := fmt.Sprint(slices.Concat(i.Entrypoint, i.Command), i.Env, " ", i.User); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	if image.Env[0] != "A=1" {
		t.Errorf("the image was changed: %v", image.Env)
	}
}

func TestEditOfVariables(t *testing.T) {
	s := Spec{Env: []string{"A=1", "B=2", "C=3"}}
	got, err := s.Edit(ListEdit{Field: FieldEnv, Add: []string{"B=new", "D=4"}, Remove: []string{"A"}})
	if err != nil || fmt.Sprint(got.Env, s.Env) != "[B=new C=3 D=4] [A=1 B=2 C=3]" {
		t.Errorf("%v from %v: %v", got.Env, s.Env, err)
	}
	if _, err := s.Edit(ListEdit{Field: FieldEnv, Remove: []string{"X=secret"}}); !errors.Is(err, ErrNotInList) || strings.Contains(err.Error(), "secret") {
		t.Errorf("an unknown one: %v", err)
	}
}

func application(env ...string) Spec {
	return Spec{Template: "t", Application: true, Env: env}.WithDefaults()
}

func TestRefusalsQuoteNoValue(t *testing.T) {
	plain := application("A=secret")
	plain.Application = false
	for _, s := range []Spec{plain, application("secret"), application("=secret"), application("my secret=x"), application("A=secret\x00"),
		application("A=secret\xff"), application("A=secret", "A=secret"), application("A=" + strings.Repeat("secret", MaxEnv))} {
		if err := s.Validate(); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%.40q: %v", s.Env, err)
		}
	}
	if err := application("A=", "a.b=two\nlines = ü").Validate(); err != nil {
		t.Error(err)
	}
}

func TestLimitsOfApplications(t *testing.T) {
	limittest.Try(t, "variables of `--env` together", func(_ *testing.T, n int64) error {
		return application("A=1", "B="+strings.Repeat("x", int(n)-5)).Validate()
	})
	limittest.Try(t, "words of an entrypoint, or of a command", func(_ *testing.T, n int64) error {
		s := application()
		s.Command = numbered(n, "%d")
		return s.Validate()
	})
	limittest.Try(t, "configuration of an OCI image", func(_ *testing.T, n int64) error {
		return Image{User: strings.Repeat("x", int(n)-len(`{"user":""}`))}.Validate()
	})
}

func FuzzParseSignal(f *testing.F) {
	for text, want := range map[string]int{"SIGINT": 2, "quit": 3, "15": 15, "SIGWINCH": 28, "SYS": 31, "SIGRTMIN": 34, "SIGRTMIN+3": 37, "RTMAX-1": 63,
		"": 0, "0": 0, "65": 0, "-1": 0, "SIG": 0, "RTMIN+31": 0, "99999999999999999999": 0} {
		if n, _ := ParseSignal(text); n != want {
			f.Errorf("%q is %d, want %d", text, n, want)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		n, err := ParseSignal(text)
		if again, _ := ParseSignal(strconv.Itoa(n)); (err == nil) != (n >= 1 && n <= 64) || again != n {
			t.Errorf("%q: %d, then %d: %v", text, n, again, err)
		}
	})
}

func TestEachSnapshotBringsItsTemplateBack(t *testing.T) {
	c := Container{Spec: Spec{Template: "v1", Volumes: []Volume{{Name: "data"}}}, Digest: "d-v1"}
	do := func(task Task, failure, want string) {
		t.Helper()
		shared := slices.Clone(c.Snapshots)
		older := c
		c.OpenTask(task, time.Now())
		c.CloseTask(TaskResult{Error: failure}, time.Now())
		got := c.Spec.Template
		for _, s := range c.Snapshots {
			got += fmt.Sprint(" ", s.Name, s.Volumes)
		}
		if got != want || c.Digest != "d-"+c.Spec.Template || !reflect.DeepEqual(older.Snapshots, shared) {
			t.Fatalf("%s with %s, want %s; an older state has %v", got, c.Digest, want, older.Snapshots)
		}
	}
	rebuild := func(name string) Task {
		return Task{Kind: TaskRestoreSnapshot, Rebuild: &Rebuild{Template: name, Digest: "d-" + name}}
	}
	do(Task{Kind: TaskSnapshot, Snapshot: "a"}, "", "v1 a[data]")
	do(rebuild("v2"), "it has failed", "v1 a[data]")
	do(rebuild("v2"), "", "v2 a[data] before-rebuild[]")
	do(rebuild("v3"), "", "v3 a[data] before-rebuild[]")
	do(Task{Kind: TaskSnapshot, Snapshot: "b"}, "", "v3 a[data] before-rebuild[] b[data]")
	for _, back := range [][2]string{{UndoSnapshot, "v2"}, {"b", "v3"}, {"a", "v1"}, {"b", "v3"}} {
		do(Task{Kind: TaskRestoreSnapshot, Snapshot: back[0]}, "", back[1]+" a[data] before-rebuild[] b[data]")
	}
}
