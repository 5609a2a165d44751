package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// ParseBind reads HOSTDIR:GUESTDIR[:ro][,shared][,idmap=no|RANGES].
func ParseBind(text string) (b Bind, err error) {
	const form = "for example /srv/media:/media:ro,shared"
	options := strings.Split(text, ",")
	paths := strings.Split(options[0], ":")
	if len(paths) < 2 || len(paths) > 3 || len(paths) == 3 && paths[2] != "ro" && paths[2] != "rw" {
		return b, &InvalidError{"bind", text, "not HOSTDIR:GUESTDIR[:ro]", form}
	}
	b = Bind{Source: trimSlash(paths[0]), MountPoint: trimSlash(paths[1]), ReadOnly: len(paths) == 3 && paths[2] == "ro"}
	for _, option := range options[1:] {
		switch ranges, mapped := strings.CutPrefix(option, "idmap="); {
		case option == "shared":
			b.Shared = true
		case option == "idmap=no", option == "idmap=yes":
			b.NoIDMap, b.IDRanges = option == "idmap=no", ""
		case mapped && ranges != "":
			b.NoIDMap, b.IDRanges = false, ranges
		default:
			return b, &InvalidError{"bind", text, strconv.Quote(clip(option)) + " is not shared or idmap=no|RANGES", form}
		}
	}
	return b, b.validate()
}

// String is the inverse of [ParseBind].
func (b Bind) String() string {
	text := b.Source + ":" + b.MountPoint
	if b.ReadOnly {
		text += ":ro"
	}
	if b.Shared {
		text += ",shared"
	}
	if b.NoIDMap {
		text += ",idmap=no"
	}
	if b.IDRanges != "" {
		text += ",idmap=" + b.IDRanges
	}
	return text
}

func (b Bind) validate() error {
	if b.IDRanges != "" && b.NoIDMap {
		return &InvalidError{"idmap", b.IDRanges, "the mount is not to be id-mapped", "give either no_idmap or id_ranges"}
	}
	if _, err := ParseIDRanges(cmp.Or(b.IDRanges, "0")); err != nil {
		return err
	}
	return cmp.Or(validatePath("host directory", b.Source, "/srv/media"), ValidateMountPoint(b.MountPoint))
}

// editBinds applies an edit whose Add has the text of bind mounts, and whose Remove has mount points. One with the mount point of
// an earlier bind mount replaces it, unless both are in this edit. It keeps the ranges of IDs if it says nothing of them.
func editBinds(old []Bind, e ListEdit) ([]Bind, error) {
	list := slices.Clone(old)
	at := func(mp string) func(Bind) bool { return func(b Bind) bool { return b.MountPoint == mp } }
	for _, mp := range e.Remove {
		i := slices.IndexFunc(list, at(trimSlash(mp)))
		if i < 0 {
			return old, fmt.Errorf("cannot remove %s from %s: %w", clip(mp), e.Field, ErrNotInList)
		}
		list = slices.Delete(list, i, i+1)
	}
	if e.Clear {
		list = nil
	}
	added := map[string]bool{}
	for _, text := range e.Add {
		b, err := ParseBind(text)
		if err != nil {
			return old, err
		}
		if i := slices.IndexFunc(list, at(b.MountPoint)); i >= 0 && !added[b.MountPoint] {
			if list[i].IDRanges != "" && b.IDRanges == "" && !b.NoIDMap {
				if b.IDRanges = list[i].IDRanges; strings.Contains(text, ",idmap=yes") {
					b.IDRanges = "0" // the masters refuse a loss by omission
				}
			}
			list[i] = b
		} else {
			list = append(list, b)
		}
		added[b.MountPoint] = true
	}
	return list, nil
}

func checkBinds(p Param, s *Spec) error {
	if err := checkCount(p, len(s.Binds)); err != nil {
		return err
	}
	for _, b := range s.Binds {
		if err := b.validate(); err != nil {
			return err
		}
	}
	return s.checkOverlap()
}
