// Package application works out how an application container runs, from its parameters and its image.
//
// The image's configuration and the reaper are files in the root, so that every snapshot, replica and backup has those that go with it. The
// guest can change them, which decides only what runs in the guest.
package application

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/moby/sys/user"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const configFile = "/etc/vzcluster-image.json"

const defaultPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Files are those of a root, by the paths that its guest uses.
type Files interface {
	// Stat follows symbolic links. It returns nil if there is no such file.
	Stat(name string) fs.FileInfo
	// Read returns the text of a small file; empty if there is none.
	Read(name string) string
	// TryRead is Read for a file that can be done without.
	TryRead(name string) (string, error)
}

// ImageOf returns the configuration that a root was made with. One from a plain template has none.
func ImageOf(root Files) (cluster.Image, error) {
	image, err := parseImage(root.Read(configFile))
	if err == nil && image.Validate() != nil { // the guest may have written it, and its parts multiply each other
		return cluster.Image{}, fmt.Errorf("its %s is larger than %d KiB; shorten it, or rebuild the container", configFile, cluster.MaxImageConfig>>10)
	}
	return image, err
}

func parseImage(text string) (image cluster.Image, err error) {
	if text != "" && json.Unmarshal([]byte(text), &image) != nil {
		return cluster.Image{}, errors.New("its " + configFile + " is damaged; remove it and give --entrypoint, or rebuild the container")
	}
	return image, nil
}

// Settings are those of all processes of the application, and of the commands that are run beside it.
func Settings(spec cluster.Spec, image cluster.Image) cluster.Image {
	s := image.Overridden(spec)
	s.Env = slices.DeleteFunc(s.Env, func(v string) bool { return strings.Index(v, "=") < 1 || strings.ContainsRune(v, 0) }) // only an image has such
	s.WorkDir = path.Join("/", s.WorkDir)
	return s
}

// Process is an application's process 1.
type Process struct {
	Args, Env []string
	Dir       string
	UID, GID  int
	Groups    []int
	Warning   string // for whoever starts it
}

// Resolve says what a container runs, or why it cannot.
func Resolve(spec cluster.Spec, image cluster.Image, root Files) (Process, error) {
	s := Settings(spec, image)
	p := Process{Args: spec.Init, Env: s.Env, Dir: s.WorkDir}
	if !slices.ContainsFunc(p.Env, isPath) {
		p.Env = append(p.Env, defaultPath)
	}
	if _, err := cluster.ParseSignal(cmp.Or(s.StopSignal, "TERM")); err != nil {
		return p, fmt.Errorf("its image's stop signal, %.80q, is unknown; give --stop-signal", s.StopSignal)
	}
	who, warning, err := userOf(s, root)
	if err != nil {
		return p, err
	}
	p.UID, p.GID, p.Groups, p.Warning = who.Uid, who.Gid, who.Sgids, warning
	p.Groups = slices.DeleteFunc(p.Groups, func(id int) bool { return id < 0 || id >= cluster.IDRange }) // no file of it has such a group
	if info := root.Stat(p.Dir); info != nil && !info.IsDir() && !spec.Mounts(p.Dir) {
		return p, fmt.Errorf("its working directory, %.200q, is a file; give another --workdir", p.Dir)
	}
	command, flag := p.Args, "--init"
	if len(command) == 0 {
		command, flag = slices.Concat(s.Entrypoint, s.Command), "--entrypoint"
		if len(s.Entrypoint) == 0 {
			flag = "--command"
		}
		p.Args = append([]string{Reaper, "--"}, command...)
	}
	if len(command) == 0 {
		return p, errors.New("its image has neither an entrypoint nor a command; give --entrypoint or --command")
	}
	runs := func(file string) bool {
		info := root.Stat(file)
		return spec.Mounts(file) || info != nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0
	}
	if !slices.ContainsFunc(p.places(command[0]), runs) {
		return p, fmt.Errorf("its entrypoint, %.200q, is missing in the image or not executable; correct the image or %s", command[0], flag)
	}
	return p, nil
}

// userOf goes on without a file of accounts that cannot be read: only a running guest can correct that.
func userOf(s cluster.Image, root Files) (_ user.ExecUser, warning string, err error) {
	users, usersErr := root.TryRead("/etc/passwd")
	groups, groupsErr := root.TryRead("/etc/group")
	unread := cmp.Or(usersErr, groupsErr)
	who, err := user.GetExecUser(s.User, &user.ExecUser{}, strings.NewReader(users), strings.NewReader(groups))
	switch {
	case err != nil && unread != nil:
		return user.ExecUser{}, "", fmt.Errorf("its user, %.80q, cannot be looked up (%w); to start it, give --user a number, or UID:GID", s.User, unread)
	case err != nil:
		return user.ExecUser{}, "", fmt.Errorf("its user, %.80q, is not in the image's /etc/passwd and /etc/group; give --user a name from there, or a number", s.User)
	case max(who.Uid, who.Gid) >= cluster.IDRange:
		return user.ExecUser{}, "", fmt.Errorf("its user, %.80q, has an ID above %d; give another --user", s.User, cluster.IDRange-1)
	case unread != nil:
		warning = fmt.Sprintf("its program runs as %d:%d without supplementary groups, since its accounts cannot be read: %v", who.Uid, who.Gid, unread)
	}
	return *who, warning, nil
}

func isPath(variable string) bool { return cluster.EnvName(variable) == "PATH" }

// places lists where execvp looks for a program.
func (p Process) places(program string) (files []string) {
	dirs := []string{""}
	if !strings.Contains(program, "/") {
		dirs = strings.Split(strings.TrimPrefix(p.Env[slices.IndexFunc(p.Env, isPath)], "PATH="), ":")
	}
	for _, dir := range dirs {
		file := path.Join(dir, program)
		if !path.IsAbs(file) {
			file = path.Join(p.Dir, file)
		}
		files = append(files, file)
	}
	return files
}
