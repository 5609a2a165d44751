package cluster

import (
	"cmp"
	"slices"
	"strings"
)

// virtualDevices are the names of the devices that every node has, by their paths.
var virtualDevices = map[string]string{"/dev/net/tun": DeviceTun, "/dev/fuse": DeviceFuse}

// standardDevices are in every container.
var standardDevices = strings.Fields("null zero full random urandom tty console ptmx pts shm mqueue fd stdin stdout stderr core")

// IsHostDevice tells a device node of the host from a virtual device.
func IsHostDevice(device string) bool { return strings.HasPrefix(device, "/") }

// ParseDevice reads tun, fuse or /dev/PATH. The path of a virtual device stands for its name.
func ParseDevice(text string) (string, error) {
	device := cmp.Or(virtualDevices[text], text)
	return device, validateDevice(device)
}

func deviceNames(texts []string) (names []string) {
	for _, text := range texts {
		names = append(names, cmp.Or(virtualDevices[text], text))
	}
	return names
}

func validateDevice(device string) error {
	rest, inDev := strings.CutPrefix(device, "/dev/")
	top, _, _ := strings.Cut(rest, "/")
	switch {
	case device == DeviceTun || device == DeviceFuse:
		return nil
	case !inDev:
		return &InvalidError{"device", device, "not tun, fuse or a path in /dev", "for example --device /dev/ttyUSB0"}
	case virtualDevices[device] != "":
		return &InvalidError{"device", device, "a virtual device goes by its name", "use " + virtualDevices[device]}
	case slices.Contains(standardDevices, top):
		return &InvalidError{"device", device, "every container has its own /dev/" + top, "leave it out"}
	}
	return validatePath("device", device, "/dev/ttyUSB0")
}

func checkDevices(p Param, s *Spec) error {
	if err := checkCount(p, len(s.Devices)); err != nil {
		return err
	}
	for i, device := range s.Devices {
		if err := validateDevice(device); err != nil {
			return err
		}
		if slices.Contains(s.Devices[:i], device) {
			return &InvalidError{p.Flag, device, "given twice", "give it once"}
		}
	}
	return nil
}
