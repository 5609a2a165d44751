package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Words of the command line for empty values.
const (
	StorageLocal = "local" // the node's own disk
	NoMountPoint = "none"  // of a detached volume
)

const volumeForm = "for example data,mp=/data,size=10G"

// ParseVolume reads NAME[,mp=DIR|none][,size=SIZE][,layout=LAYOUT][,storage=NAME|local][,backup=yes|no]. Keys that are not given keep
// their values in v.
func ParseVolume(text string, v Volume) (Volume, error) {
	invalid := func(why string) (Volume, error) { return v, &InvalidError{"volume", text, why, volumeForm} }
	parts := strings.Split(text, ",")
	v.Name = parts[0]
	if err := ValidateVolumeName(v.Name); err != nil {
		return v, err
	}
	given := map[string]bool{}
	for _, part := range parts[1:] {
		key, value, _ := strings.Cut(part, "=")
		if value == "" || given[key] {
			return invalid(strconv.Quote(clip(key)) + " needs exactly one value")
		}
		switch given[key] = true; key {
		case "mp":
			if v.MountPoint = trimSlash(value); value == NoMountPoint {
				v.MountPoint = ""
			}
		case "size":
			var err error
			if v.Bytes, err = ParseSize(value, 0); err != nil || v.Bytes == 0 {
				return invalid("the size is not a positive number with one of the units B K M G T")
			}
		case "layout":
			v.Layout = Layout(value)
		case "storage":
			if v.Storage = value; value == StorageLocal {
				v.Storage = ""
			}
		case "backup":
			if v.NoBackup = value == "no"; value != "no" && value != "yes" {
				return invalid("backup is yes or no")
			}
		default:
			return invalid(strconv.Quote(clip(key)) + " is not mp, size, layout, storage or backup")
		}
	}
	return v, nil
}

// String is the inverse of [ParseVolume].
func (v Volume) String() string {
	text := fmt.Sprintf("%s,mp=%s,size=%s", v.Name, cmp.Or(v.MountPoint, NoMountPoint), FormatSize(v.Bytes))
	if v.Layout != "" {
		text += ",layout=" + string(v.Layout)
	}
	if v.Storage != "" {
		text += ",storage=" + v.Storage
	}
	if v.NoBackup {
		text += ",backup=no"
	}
	return text
}

// editVolumes applies an edit whose Add has the text of volumes. A known volume changes only in the keys that are given. A new one has
// the root's storage and layout unless it says otherwise.
func (s Spec) editVolumes(e ListEdit) ([]Volume, error) {
	old := s.Volumes
	if e.Clear || len(e.Remove) > 0 {
		return old, &InvalidError{"parameter", e.Field, "an edit removes no volume", "use 'volume delete'"}
	}
	for _, text := range e.Add {
		name, _, _ := strings.Cut(text, ",")
		base, known := s.Volume(name)
		if !known {
			base.Storage = s.Storage
		}
		v, err := ParseVolume(text, base)
		if err != nil {
			return old, err
		}
		if !known && (v.Bytes == 0 || !strings.Contains(text, ",mp=")) {
			return old, &InvalidError{"volume", text, "the container has no volume of this name, and a new one needs mp and size", volumeForm}
		}
		if !known && v.Storage == "" {
			v.Layout = cmp.Or(v.Layout, s.Layout)
		}
		s = s.WithVolume(v)
	}
	return s.Volumes, nil
}

// ValidateVolumeName checks the name of a volume.
func ValidateVolumeName(name string) error {
	if !nameRE().MatchString(name) {
		return &InvalidError{"volume", name, "not a volume name", nameRule}
	}
	if name == "root" {
		return &InvalidError{"volume", name, "that is the name of the root file system", "choose another; --diskspace and --layout change the root"}
	}
	return nil
}

func (v Volume) validate() error {
	if err := cmp.Or(ValidateVolumeName(v.Name), v.Layout.Validate()); err != nil {
		return err
	}
	switch image := v.Layout == LayoutImage; {
	case v.Storage != "" && !nameRE().MatchString(v.Storage):
		return &InvalidError{"storage", v.Storage, "not the name of a storage", nameRule}
	case image && v.Storage != "":
		return &InvalidError{"volume", v.Name, "shared storage holds no images", "use layout=dir, or storage=local"}
	case image && (v.Bytes < MinImage || v.Bytes > MaxImage):
		return &InvalidError{"volume", v.Name, "its size is out of range for an image: 16M to 15T", volumeForm}
	case v.Bytes < MinDisk || v.Bytes > MaxBytes:
		return &InvalidError{"volume", v.Name, "its size is out of range: 1M to 1024T", volumeForm}
	case v.MountPoint != "":
		return ValidateMountPoint(v.MountPoint)
	}
	return nil
}

func checkVolumes(p Param, s *Spec) error {
	if err := checkCount(p, len(s.Volumes)); err != nil {
		return err
	}
	shared := cmp.Or(s.Storage, s.SharedStorage())
	for i, v := range s.Volumes {
		if err := v.validate(); err != nil {
			return err
		}
		if slices.ContainsFunc(s.Volumes[:i], func(o Volume) bool { return o.Name == v.Name }) {
			return &InvalidError{p.Flag, v.Name, "the container has two of this name", "give each its own"}
		}
		if v.Storage != "" && v.Storage != shared {
			return &InvalidError{p.Flag, v.Name, "a container uses one shared storage, and this one has " + shared, "use storage=" + shared + " or storage=local"}
		}
	}
	return s.checkOverlap()
}
