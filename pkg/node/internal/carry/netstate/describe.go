package netstate

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// Describe tells an audit every attribute of the devices and of the objects that are replayed, and every sysctl. All else has been found to be as in a new namespace.
func Describe(g *carry.Guest, record func(subject, field, value string)) error {
	all, err := links(g)
	if err != nil {
		return err
	}
	settings, err := readSettings(g)
	if err != nil {
		return err
	}
	for _, l := range all {
		subject, s := "device "+l.Name, settings[l.Name]
		for a := range l.raw.Without(derivedAttrs...).Without(unix.IFLA_IFALIAS, unix.IFLA_PROP_LIST).All {
			record(subject, fmt.Sprint("link/", a.Type), hex.EncodeToString(a.Value))
		}
		slices.SortFunc(s.Listed, bytes.Compare)
		record(subject, "flags", fmt.Sprintf("%#x", l.Flags|l.rareFlags))
		record(subject, "names", fmt.Sprintf("%q %q", l.raw.Text(unix.IFLA_IFALIAS), []byte(s.OtherNames)))
		record(subject, "addresses", fmt.Sprintf("%x %x", s.Token, s.Listed))
		f, err := freshFor(all, false)
		if err != nil {
			return err
		}
		usual := f.settings[l.model()].On
		record(subject, "offloads", fmt.Sprint(without(s.On, usual), without(usual, s.On)))
	}
	if err := describeObjects(g, record); err != nil {
		return err
	}
	return g.Inside(func() error {
		all, err := allSysctls()
		for _, s := range all {
			record("network sysctls", "sysctl/"+strings.ReplaceAll(s.Name, "/", "."), s.Value)
		}
		return err
	})
}

func describeObjects(g *carry.Guest, record func(subject, field, value string)) error {
	toSaved, _, err := routedIndexes(g)
	if err != nil {
		return err
	}
	for _, k := range slices.Concat(kinds, furtherKinds) {
		dumped, err := sharedDump(g, k)
		if err != nil {
			return err
		}
		alike := map[string]int{}
		for _, m := range dumped {
			request := k.reindex(m, toSaved)
			if !k.request(&request) || k.add == unix.RTM_NEWNEIGH && k.further && m.Header[10]|byte(m.Attrs.Uint32(ndaFlagsExt)) == 0 { // the kernel makes such ones too
				continue
			}
			key := k.key(request)
			alike[key]++
			subject := fmt.Sprint(key, " #", alike[key])
			lasting := lastingPart(k.reindex(m, toSaved), request)
			record(subject, "header", hex.EncodeToString(lasting.Header))
			for a := range lasting.Attrs.All {
				record(subject, fmt.Sprint("object/", a.Type), hex.EncodeToString(a.Value))
			}
		}
	}
	return nil
}

// lastingPart takes from a dumped object its timers, and what tells of the carrier or of duplicate address detection.
func lastingPart(m, request nlmsg.Message) nlmsg.Message {
	switch m.Header = request.Header; m.Type {
	case unix.RTM_NEWADDR:
		changing := uint32(unix.IFA_F_NODAD | unix.IFA_F_TENTATIVE | unix.IFA_F_OPTIMISTIC | unix.IFA_F_STABLE_PRIVACY)
		if m.Header[0] == unix.AF_INET6 {
			changing |= unix.IFA_F_TEMPORARY
		}
		m.Header[2] = 0 // the flags once more
		m.Attrs = m.Attrs.Without(unix.IFA_CACHEINFO, unix.IFA_FLAGS).AddUint32(unix.IFA_FLAGS, m.Attrs.Uint32(unix.IFA_FLAGS)&^changing)
	case unix.RTM_NEWROUTE:
		m.Attrs = request.Attrs.Without(unix.RTA_EXPIRES)
	case unix.RTM_NEWNEXTHOP:
		m.Attrs = request.Attrs
	case unix.RTM_NEWNEIGH:
		m.Attrs = append(m.Attrs.Without(unix.NDA_CACHEINFO, unix.NDA_PROBES, unix.NDA_LLADDR), request.Attrs.Only(unix.NDA_LLADDR)...)
	}
	return m
}
