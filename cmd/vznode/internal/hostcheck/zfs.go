package hostcheck

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/shell"
)

// zfsProperties are those that can harm containers (zfsprops(7)).
var zfsProperties = []struct {
	name   string
	good   []string // the first is recommended
	fixed  bool     // when the dataset is created
	status Status
	harm   string
}{
	{"acltype", []string{"posix", "posixacl"}, false, Warn, "directories lose their ACLs, one that has some cannot move here, and a running image that has some gets no backup or snapshot"},
	{"xattr", []string{"sa", "on", "dir"}, false, Warn, "directories lose their capabilities and attributes, and one that has some cannot move here"},
	{"devices", []string{"on"}, false, Warn, "device nodes in directories cannot be opened, such as a chroot's /dev/null"},
	{"exec", []string{"on"}, false, Fail, "no program in a directory runs"},
	{"setuid", []string{"on"}, false, Fail, "su and sudo do not work in a directory"},
	{"readonly", []string{"off"}, false, Fail, "nothing can be written"},
	{"sync", []string{"standard", "always"}, false, Fail, "a power failure can lose a container that has just moved here"},
	{"casesensitivity", []string{"sensitive", "mixed"}, true, Fail, "names that differ in case are one file, so the node takes no containers"},
	{"normalization", []string{"none"}, true, Fail, "two spellings of an accent are one file, so the node takes no containers"},
	{"utf8only", []string{"off"}, true, Warn, "a container with a file name that is not UTF-8 cannot be stored as a directory, or backed up while it runs"},
	{"longname", []string{"off", ""}, false, Warn, "a guest can make names of more than 255 bytes, which fail its backups and moves"}, // since OpenZFS 2.3
}

// datasets checks the ZFS datasets of the agent's records and of the roots. There may be none.
func datasets(ctx context.Context, dataDir string) (results []Result) {
	dataDir, _ = filepath.Abs(dataDir) // zfs would take a relative path for a dataset's name
	var checked unix.Fsid
	for i, dir := range []string{dataDir, filepath.Join(dataDir, "private")} {
		dir, st, err := nearest(dir)
		if err != nil || st.Type != fstree.ZFSMagic || st.Fsid == checked {
			continue
		}
		checked = st.Fsid
		out, err := exec.CommandContext(ctx, "zfs", "get", "-Hp", "-o", "name,property,value", "all", dir).CombinedOutput()
		if err != nil {
			return append(results, warn(fmt.Sprintf("the properties of %s are not known: zfs get: %v %s", dir, err, bytes.TrimSpace(out)), "apt install zfsutils-linux, and run this as root"))
		}
		results = append(results, dataset(string(out), i == 0)...)
	}
	return results
}

// dataset judges the output of zfs get. The one with the records needs room of its own, since ZFS allocates nothing for the agent's reserve.
func dataset(listing string, records bool) (results []Result) {
	name, values := "", map[string]string{}
	for line := range strings.Lines(listing) {
		if f := strings.Split(strings.TrimSuffix(line, "\n"), "\t"); len(f) == 3 {
			name, values[f[1]] = f[0], f[2]
		}
	}
	for _, p := range zfsProperties {
		value, listed := values[p.name]
		if !listed && !slices.Contains(p.good, "") {
			return []Result{warn(fmt.Sprintf("zfs get does not list %s: %q", p.name, listing), "compare the dataset with the manual's page on storage")}
		}
		if slices.Contains(p.good, value) {
			continue
		}
		remedy := fmt.Sprintf("zfs set %s=%s %s", p.name, p.good[0], shell.Word(name))
		if p.fixed {
			remedy = "it cannot be changed; move the data to a new dataset: " + zfsCreate
		}
		results = append(results, Result{Status: p.status, Detail: fmt.Sprintf("%s has %s=%s: %s", name, p.name, value, p.harm), Remedy: remedy})
	}
	if used, _ := strconv.ParseUint(values["referenced"], 10, 64); records && values["usedbyrefreservation"] == "0" {
		results = append(results, warn(name+" has usedbyrefreservation=0: if another dataset fills the pool, the agent cannot even stop a container",
			fmt.Sprintf("zfs set refreservation=%dG %s", used>>30+2, shell.Word(name))))
	}
	if results == nil {
		return []Result{ok(name + " has suitable properties")}
	}
	return results
}

const zfsCreate = "zfs create -o acltype=posix -o xattr=sa -o casesensitivity=sensitive -o normalization=none -o utf8only=off POOL/NAME"
