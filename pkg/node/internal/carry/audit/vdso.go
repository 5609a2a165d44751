package audit

import (
	"maps"
	"slices"
	"strings"
)

func isVDSO(fields map[string]string) bool {
	return slices.Contains([]string{"[vdso]", "[vvar]", "[vvar_vclock]"}, fields["smaps/path"])
}

// vdsoPlaces lists the ends of the kernel's own mappings by their subjects, for each thread that is the first to have its memory.
func vdsoPlaces(all Facts) map[string]map[string]string {
	places := map[string]map[string]string{}
	for subject, fields := range all {
		if isVDSO(fields) {
			thread, _, _ := strings.Cut(subject, " mapping ")
			if places[thread] == nil {
				places[thread] = map[string]string{}
			}
			places[thread][subject] = fields["smaps/path"] + fields["smaps/end"]
		}
	}
	return places
}

// movedVDSOs finds those of these threads whose vDSO has other bounds on the target.
func movedVDSOs(source, target Facts) map[string]bool {
	moved, before := map[string]bool{}, vdsoPlaces(source)
	for thread, places := range vdsoPlaces(target) {
		moved[thread] = before[thread] != nil && !maps.Equal(before[thread], places)
	}
	return moved
}

// proxiedVDSO accepts what a new vDSO beside the old one changes, or in the place of a proxy: those mappings, and the sums of all.
func proxiedVDSO(d difference) bool {
	if thread, _, isMapping := strings.Cut(d.subject, " mapping "); isMapping {
		return d.movedVDSO[thread] && (isVDSO(d.source) || d.source["smaps/file"] == "" && isVDSO(d.target))
	}
	return d.movedVDSO[d.source["shares/memory"]] && strings.HasPrefix(d.field, "status/")
}
