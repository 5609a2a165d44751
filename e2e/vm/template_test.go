package vm

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
)

// unusedFiles are most files of a Debian root. No service reads them, and each takes an emulated host milliseconds to migrate.
var unusedFiles = regexp.MustCompile(`^\./(usr/share/(doc|perl5?|bash-completion|zsh|info|lintian|zoneinfo/([A-DF-TV-Z]\w+|Europe|right|posix))/|` +
	`var/(lib/dpkg/info|cache/debconf)/|usr/lib/x86_64-linux-gnu/(gconv/|perl|libperl|libapt)|usr/bin/perl)`)

// perl is the interpreter without its modules, for TestFileIdentity.
var perl = regexp.MustCompile(`^\./usr/bin/perl`)

// trimmedTemplate copies a template of scripts/deps.sh without unusedFiles, and returns the copy's path.
func (l *lab) trimmedTemplate(name string) string {
	in, err := os.Open(filepath.Join(cacheDir, "templates", name+".tar"))
	must(l.t, err)
	defer in.Close()
	out, err := os.Create(l.path("disks", name+".tar"))
	must(l.t, err)
	r, w := tar.NewReader(in), tar.NewWriter(out)
	for h, err := r.Next(); err != io.EOF; h, err = r.Next() {
		must(l.t, err)
		if !unusedFiles.MatchString(h.Name) || name == "debian-samba" && perl.MatchString(h.Name) {
			must(l.t, w.WriteHeader(h))
			_, err = io.Copy(w, r)
			must(l.t, err)
		}
	}
	must(l.t, errors.Join(w.Close(), out.Close()))
	return out.Name()
}
