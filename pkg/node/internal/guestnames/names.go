// Package guestnames writes a container's host name, addresses and name servers into its files.
package guestnames

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// Writer edits the files of guests.
type Writer struct {
	Nameservers []string // of containers that name none, and get none from their networks
	// Network returns a network of the host, or the zero value. It may be nil.
	Network func(name string) cluster.NetworkDef
}

// FromNetworks returns the name servers and search domains that a container gets from its networks in place of its own.
func (w Writer) FromNetworks(n cluster.Network) (servers, search []string) {
	if w.Network == nil {
		return nil, nil
	}
	for _, r := range n.Resolvers(w.Network) {
		if servers = append(servers, r.Address.String()); len(n.Search) == 0 {
			search = append(search, r.Domain)
		}
	}
	return servers, search
}

// namesOf is the function of that name with what the container gets from its networks or its node.
func (w Writer) namesOf(c cluster.Container) names {
	n := namesOf(c)
	n.NetworkServers, n.NetworkSearch = w.FromNetworks(c.Spec.Net)
	if len(n.servers()) == 0 {
		n.NodeServers = w.Nameservers
	}
	return n
}

// Differ tells whether two records give a guest different files.
func Differ(a, b cluster.Container) bool { return !reflect.DeepEqual(namesOf(a), namesOf(b)) }

// namesFile, in the guest, holds the [names] that its files were last written for. It goes wherever the root goes, so a change is
// noticed after a migration, a restore or a copy too, and what the guest's administrator has edited stays until its parameter changes.
const namesFile = "etc/vzcluster-names.json"

// names is the part of a spec that is written to the guest's files.
type names struct {
	Hostname   string   `json:"hostname"`
	Addresses  []string `json:"addresses,omitempty"`
	Nameserver []string `json:"nameserver,omitempty"`
	Search     []string `json:"search,omitempty"`
	// These are no parameters, so they leave the guest's own lines alone. Older agents ignore them.
	NodeServers []string `json:"node_servers,omitempty"` // of the node that has written them
	ofNetworks  `json:"-"`
}

// networksFile holds [ofNetworks], if there are any. In [namesFile] an older agent would drop them, and they would pass for the guest's own.
const networksFile = "etc/vzcluster-networks.json"

type ofNetworks struct {
	NetworkServers []string `json:"nameserver,omitempty"`
	NetworkSearch  []string `json:"search,omitempty"`
}

func (n names) servers() []string {
	return slices.Concat(n.Nameserver, n.NetworkServers, n.NodeServers)
}
func (n names) search() []string { return slices.Concat(n.Search, n.NetworkSearch) }

func (n names) sameServers(o names) bool {
	return slices.Equal(n.Nameserver, o.Nameserver) && slices.Equal(n.NetworkServers, o.NetworkServers)
}

func (n names) sameSearch(o names) bool {
	return slices.Equal(n.Search, o.Search) && slices.Equal(n.NetworkSearch, o.NetworkSearch)
}

func namesOf(c cluster.Container) names {
	n := names{Hostname: Hostname(c), Nameserver: c.Spec.Net.Nameserver, Search: c.Spec.Net.Search}
	for _, a := range cluster.StaticAddresses(c.Spec.Net.AllAddresses()) {
		ip, _, _ := strings.Cut(a, "/")
		n.Addresses = append(n.Addresses, ip)
	}
	if len(n.Addresses) == 0 {
		n.Addresses = []string{"127.0.1.1"}
	}
	return n
}

const localHosts = "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n"

// Write writes /etc/hostname, /etc/hosts and /etc/resolv.conf into a new root. Paths are resolved beneath the root, whatever symlinks
// the template has, and a symlink in the place of a file is replaced.
func (w Writer) Write(dir string, c cluster.Container) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	n := w.namesOf(c)
	files := map[string]string{
		"etc/hostname":    n.Hostname + "\n",
		"etc/hosts":       editHosts(localHosts, names{}, n),
		"etc/resolv.conf": w.editResolver("", nil, n),
	}
	if _, err := root.Readlink("etc/resolv.conf"); err == nil && c.Spec.Net.UsesDHCP() && len(n.Nameserver)+len(n.Search) == 0 {
		delete(files, "etc/resolv.conf") // it leads to the names of the lease
	}
	return writeNameFiles(root, c.IDBase, n, files, false)
}

// Update changes the lines of those files whose parameters have changed. before counts for a root without a [namesFile], which gets one
// even if the change fails: a later call, which may not know before, then makes the change.
func (w Writer) Update(dir string, before, c cluster.Container) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	var old names
	if text, _ := readRooted(root, namesFile); json.Unmarshal([]byte(text), &old) != nil {
		old = w.namesOf(before)
		if err = w.change(root, old, c); err != nil && writeNameFiles(root, c.IDBase, old, map[string]string{}, true) != nil {
			return fmt.Errorf("%w; no start will make this change, so edit the guest's files", err)
		}
		return err
	}
	if text, _ := readRooted(root, networksFile); json.Unmarshal([]byte(text), &old.ofNetworks) != nil {
		old.ofNetworks = ofNetworks{}
	}
	return w.change(root, old, c)
}

// change brings files that were written for old to c's names.
func (w Writer) change(root *os.Root, old names, c cluster.Container) error {
	n, files := w.namesOf(c), map[string]string{}
	if n.Hostname != old.Hostname {
		files["etc/hostname"] = n.Hostname + "\n"
	}
	if n.Hostname != old.Hostname || !slices.Equal(n.Addresses, old.Addresses) {
		text, err := readRooted(root, "etc/hosts")
		if err != nil {
			return err
		}
		files["etc/hosts"] = editHosts(cmp.Or(text, localHosts), old, n)
	}
	_, notLink := root.Readlink("etc/resolv.conf") // a link leads to the guest's own resolver, and only a parameter replaces it
	given := !slices.Equal(n.Nameserver, old.Nameserver) || !slices.Equal(n.Search, old.Search)
	if n.sameServers(old) && old.NodeServers != nil {
		n.NodeServers = old.NodeServers // their lines stay
	}
	changed := !n.sameServers(old) || !n.sameSearch(old)
	if given || changed && notLink != nil {
		text, err := readRooted(root, "etc/resolv.conf")
		if err != nil {
			return err
		}
		known := &old
		if text == "" {
			known = nil
		}
		files["etc/resolv.conf"] = w.editResolver(text, known, n)
	}
	if len(files) == 0 && !changed {
		return nil
	}
	return writeNameFiles(root, c.IDBase, n, files, true)
}

// writeNameFiles writes all files before it replaces any: [namesFile] must stay true on a full disk. inherit: see [guestfs.Inherit].
func writeNameFiles(root *os.Root, owner uint32, n names, files map[string]string, inherit bool) error {
	if err := makeRooted(root, "etc", owner); err != nil {
		return fmt.Errorf("write names: %w", err)
	}
	order := slices.Sorted(maps.Keys(files))
	record := func(name string, v any) {
		raw, _ := json.Marshal(v) // strings only
		files[name], order = string(raw)+"\n", append(order, name)
	}
	if record(namesFile, n); n.NetworkServers != nil {
		record(networksFile, n.ofNetworks)
	}
	for _, name := range order {
		defer root.Remove(name + temporary)
		if err := writeTemporary(root, name, files[name], owner, inherit); err != nil {
			return fmt.Errorf("write /%s: %w", name, err)
		}
	}
	for _, name := range order {
		if err := root.Rename(name+temporary, name); err != nil {
			return fmt.Errorf("write /%s: %w", name, err)
		}
	}
	if n.NetworkServers != nil {
		return nil
	}
	if err := root.Remove(networksFile); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// editHosts replaces the lines for the old addresses and name. Aliases that were added to them stay with an address that stays.
func editHosts(text string, old, n names) string {
	own, addresses := setOf(strings.Fields(hostNames(old.Hostname)+" "+hostNames(n.Hostname))), setOf(old.Addresses, n.Addresses)
	aliases := map[string][]string{}
	text = keepLines(text, func(fields []string) bool {
		if len(fields) < 2 || !own[fields[1]] || !addresses[fields[0]] {
			return true
		}
		for _, alias := range fields[2:] {
			if !own[alias] {
				aliases[fields[0]] = append(aliases[fields[0]], alias)
			}
		}
		return false
	})
	for _, ip := range n.Addresses {
		text += strings.Join(append([]string{ip, hostNames(n.Hostname)}, aliases[ip]...), " ") + "\n"
	}
	return text
}

// setOf keeps the work linear: the guest writes both its files and the record of them.
func setOf(lists ...[]string) map[string]bool {
	set := map[string]bool{}
	for _, word := range slices.Concat(lists...) {
		set[word] = true
	}
	return set
}

// editResolver replaces the name servers and the search domains of resolv.conf, each only if it differs from old.
// Where no parameter names them, before or after, those that the guest has added stay, and come first.
func (w Writer) editResolver(text string, old *names, n names) string {
	// replace takes out the lines with some keys, and returns the values that they are to have.
	replace := func(keys, was, now []string, keepOwn bool) (values []string) {
		ours := setOf(was, now)
		text = keepLines(text, func(f []string) bool {
			if len(f) == 0 || !slices.Contains(keys, f[0]) {
				return true
			}
			for _, v := range f[1:] {
				if v[0] == '#' || v[0] == ';' {
					break
				} else if keepOwn && !ours[v] {
					values = append(values, v)
				}
			}
			return false
		})
		return append(values, now...)
	}
	was := *cmp.Or(old, &names{})
	if len(was.servers()) == 0 { // an older agent has not noted its node's
		was.NodeServers = w.Nameservers
	}
	if old == nil || !n.sameServers(was) {
		if all := replace([]string{"nameserver"}, was.servers(), n.servers(), len(was.Nameserver)+len(n.Nameserver) == 0); len(all) > 0 {
			text += "nameserver " + strings.Join(all, "\nnameserver ") + "\n"
		}
	}
	if old == nil || !n.sameSearch(was) {
		if all := replace([]string{"search", "domain"}, was.search(), n.search(), len(was.Search)+len(n.Search) == 0); len(all) > 0 {
			text += "search " + strings.Join(all, " ") + "\n"
		}
	}
	return text
}

// keepLines filters lines by their fields. The result has no byte order mark, and ends with a newline unless it is empty.
func keepLines(text string, keep func(fields []string) bool) string {
	var out strings.Builder
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		if keep(strings.Fields(line)) {
			out.WriteString(strings.TrimSuffix(line, "\n") + "\n")
		}
	}
	return out.String()
}

// readRooted returns the text of a regular file; empty for anything else, such as a symlink or a FIFO.
func readRooted(root *os.Root, name string) (string, error) {
	const limit = 16 << 20
	if fi, err := root.Lstat(name); err != nil || !fi.Mode().IsRegular() {
		return "", nil
	}
	f, err := root.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOCTTY, 0)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if fi, err := f.Stat(); err != nil || !fi.Mode().IsRegular() { // the guest has swapped it
		return "", err
	}
	text, err := io.ReadAll(io.LimitReader(f, limit+1))
	if len(text) > limit {
		return "", fmt.Errorf("/%s is larger than 16 MiB; shorten it", name)
	}
	return string(text), err
}

// SetHostname changes the host name of the running container with process pid.
func SetHostname(pid int, name string) error {
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/uts", pid))
	if err != nil {
		return err
	}
	defer ns.Close()
	return thread.Do(func() error {
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWUTS); err != nil {
			return os.NewSyscallError("setns", err)
		}
		return os.NewSyscallError("sethostname", unix.Sethostname([]byte(name)))
	})
}

// Hostname is the container's, or one made from its CTID.
func Hostname(c cluster.Container) string {
	if c.Spec.Hostname != "" {
		return c.Spec.Hostname
	}
	return "ct" + c.CTID
}

// hostNames is a full name followed by its first label.
func hostNames(host string) string {
	if short, _, ok := strings.Cut(host, "."); ok {
		return host + " " + short
	}
	return host
}

func makeRooted(root *os.Root, name string, owner uint32) error {
	err := root.Mkdir(name, 0o755)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return root.Lchown(name, int(owner), int(owner))
}

// temporary ends the name of a file until it is whole: a running guest may be reading.
const temporary = ".vzcluster-new"

func writeTemporary(root *os.Root, name, text string, owner uint32, inherit bool) error {
	if err := root.Remove(name + temporary); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := root.OpenFile(name+temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.WriteString(text); err != nil {
		return err
	}
	if fi, err := root.Lstat(name); inherit && err == nil && fi.Mode().IsRegular() {
		old, err := root.OpenFile(name, unix.O_PATH, 0)
		if err != nil {
			return err
		}
		defer old.Close()
		return errors.Join(guestfs.Inherit(int(f.Fd()), int(old.Fd())), f.Close())
	}
	if err := f.Chmod(0o644); err != nil { // past the umask
		return err
	}
	if err := f.Chown(int(owner), int(owner)); err != nil {
		return err
	}
	return f.Close()
}
