package imageserver

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// product is one release, variant and architecture of a distribution on a simplestreams server.
type product struct {
	Aliases string `json:"aliases"` // separated by commas
	Arch    string `json:"arch"`
	OS      string `json:"os"`
	Release string `json:"release"`
	Title   string `json:"release_title"`
	Variant string `json:"variant"`

	versions []build // those for containers
}

// build is one version of a product.
type build struct {
	serial string
	root   item
}

// item is a file of one version of a product.
type item struct {
	Type     string      `json:"ftype"`
	Instance string      `json:"combined_type"` // of an archive with both metadata and root
	Path     string      `json:"path"`
	SHA256   string      `json:"sha256"`
	Size     json.Number `json:"size"`
}

// size is 0 if the item has no usable one.
func (i item) size() int64 {
	n, err := i.Size.Float64()
	if err != nil || n < 1 || n > 1<<53 {
		return 0
	}
	return int64(n)
}

// rootTypes are the items that hold a container's root, the preferred first. squashfs needs a further program.
var rootTypes = []string{"root.tar.xz", "root.tar.gz", "incus_combined.tar.gz", "lxd_combined.tar.gz", "squashfs"}

// rootAmong returns the item of a version that has the root.
func rootAmong(items map[string]item) (item, bool) {
	keys := slices.Sorted(maps.Keys(items))
	for _, kind := range rootTypes {
		for _, key := range keys {
			if i := items[key]; i.Type == kind && i.Instance != "virtual-machine" {
				return i, true
			}
		}
	}
	return item{}, false
}

// newestFirst sorts the versions, and returns them.
func (p product) newestFirst() []build {
	slices.SortFunc(p.versions, func(a, b build) int { return compareVersions(b.serial, a.serial) })
	return p.versions
}

func isSeparator(r rune) bool { return r == ',' || unicode.IsSpace(r) }

// aliases returns the product's names, the usual one first.
func (p product) aliases() []string {
	names := strings.FieldsFunc(p.Aliases, isSeparator)
	if len(names) == 0 {
		return []string{strings.ToLower(strings.Join(strings.Fields(p.OS+" "+p.Release+" "+p.Variant), "/"))}
	}
	if i := slices.Index(names, strings.TrimSuffix(names[0], "/default")); i > 0 {
		names[0], names[i] = names[i], names[0]
	}
	return names
}

// versionPartRE takes a date apart from the digits of a time that may follow it.
var versionPartRE = regexp.MustCompile(`^[0-9]{8}|[0-9]+`)

// compareVersions orders serials such as 20260105_05:24, 202601050524 and 20260105.10.
func compareVersions(a, b string) int {
	numerically := func(a, b string) int {
		a, b = strings.TrimLeft(a, "0"), strings.TrimLeft(b, "0")
		return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
	}
	parts := func(s string) []string {
		return versionPartRE.FindAllString(strings.ReplaceAll(s[:min(len(s), 64)], ":", ""), -1)
	}
	return cmp.Or(slices.CompareFunc(parts(a), parts(b), numerically), cmp.Compare(a, b))
}
