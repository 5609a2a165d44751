package importer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/internal/shell"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// RegisterGrant adds the flag for [Options.Grants].
func RegisterGrant(f *pflag.FlagSet, grants *[]string) {
	f.StringArrayVar(grants, "grant", nil, "allow the `ACCESS` to the node that the source asks for, as its refusal names it: privileged, bind=MOUNT or device=PATH; needs an admin; can be repeated")
}

// GrantAdvice separates, in the refusal for want of a grant, what is asked for from the flags to give.
const GrantAdvice = ". If you trust the source, give "

// requireGrants refuses a container with access to its node that the caller has neither given nor granted. The masters see to it that
// only an admin can do either.
func (m *Options) requireGrants(spec cluster.Spec) error {
	var grants, shown, without []string
	ask := func(grant, text, flag string) {
		if !slices.Contains(m.Grants, grant) {
			grants, shown, without = append(grants, grant), append(shown, text), append(without, flag)
		}
	}
	own := m.Own()
	if spec.Privileged && (m.Privileged == nil || !*m.Privileged) {
		ask("privileged", "its root is the node's root", "--privileged=false")
	}
	for _, b := range spec.Binds {
		switch at := slices.IndexFunc(own.Binds, samePlace(b)); {
		case at < 0:
			ask("bind="+b.String(), describeBind(b, spec.Privileged), "--bind-del "+shell.Word(b.MountPoint))
		case m.leavesMapOpen(own.Binds[at]) && b.IDRanges != "": // see keepOwners
			ask("bind="+b.String(), describeBind(b, spec.Privileged)+" with its own ID map, "+b.IDRanges, "--bind "+shell.Word(own.Binds[at].String()+",idmap=0"))
		}
	}
	for _, device := range spec.HostDevices() {
		if !slices.Contains(own.Devices, device) {
			ask("device="+device, "it reads and writes the device "+device, "--device-del "+shell.Word(device))
		}
	}
	if grants == nil {
		return nil
	}
	var flags []string
	for _, grant := range grants {
		flags = append(flags, "--grant "+shell.Word(grant))
	}
	advice := strings.Join(flags, " ")
	if without = slices.DeleteFunc(without, func(flag string) bool { return m.restores && flag == "--privileged=false" }); len(without) > 0 {
		advice += "; to go without, give " + strings.Join(without, " ")
	}
	return cli.Errorf(cli.Conflict, "the source asks for access to the node: %s. Nothing was changed%s%s", strings.Join(shown, "; "), GrantAdvice, advice).
		Because(cluster.Diagnostic{Code: cluster.CodeNotGranted, Field: "grant", Value: strings.Join(grants, "\n")})
}

// RequireGrants refuses a spec with access to the node that it has from a backup's, and that grants do not name. The caller may have
// copied the spec unseen, so only another directory or device counts as the caller's own.
func RequireGrants(ofBackup, spec cluster.Spec, grants []string) error {
	m := Options{Grants: grants, restores: true}
	own := func(b cluster.Bind) bool {
		return !slices.ContainsFunc(ofBackup.Binds, func(o cluster.Bind) bool { return o.Source == b.Source })
	}
	return m.requireGrants(cluster.Spec{
		Privileged: spec.Privileged && ofBackup.Privileged,
		Binds:      slices.DeleteFunc(slices.Clone(spec.Binds), own),
		Devices:    slices.DeleteFunc(spec.HostDevices(), func(d string) bool { return !slices.Contains(ofBackup.Devices, d) }),
	})
}

func describeBind(b cluster.Bind, privileged bool) string {
	verb, as := "reads and writes", ""
	if b.ReadOnly {
		verb = "reads"
	}
	spans, _ := cluster.ParseIDRanges(b.IDRanges) // none are the default
	if spans == nil && (privileged || !b.NoIDMap) || slices.ContainsFunc(spans, func(s cluster.IDSpan) bool { return s.Host == 0 }) {
		as = " as the node's root"
	}
	return fmt.Sprintf("it %s the directory %s%s", verb, b.Source, as)
}

// keepOwners has a bind mount that the caller gives in the place of the original's, and without a map, show the same owners.
func (m *Options) keepOwners(original cluster.Spec, spec *cluster.Spec) {
	for i, b := range spec.Binds {
		if at := slices.IndexFunc(original.Binds, samePlace(b)); at >= 0 && m.leavesMapOpen(b) {
			spec.Binds[i].IDRanges = original.Binds[at].IDRanges
		}
	}
}

func (m *Options) leavesMapOpen(b cluster.Bind) bool {
	return !b.NoIDMap && b.IDRanges == "" && !m.GivesIDMap(b.MountPoint)
}

func samePlace(b cluster.Bind) func(cluster.Bind) bool {
	return func(o cluster.Bind) bool { return o.MountPoint == b.MountPoint }
}

// checkOwners refuses a bind mount whose owners neither the original nor the caller tells.
func (m *Options) checkOwners(from *Source, spec cluster.Spec) error {
	for _, b := range spec.Binds {
		if m.leavesMapOpen(b) && slices.ContainsFunc(from.Unmapped, samePlace(b)) {
			return cli.Errorf(cli.Usage, "bind mount %s: the configuration does not say which IDs of its host the container had there, so owners would change; "+
				"import with --from, or give --bind %s with the host's ID of its root, or --bind-del %s", b.MountPoint, shell.Word(b.String()+",idmap=ID"), shell.Word(b.MountPoint))
		}
	}
	return nil
}
