// Package meminfo reads how much memory this host has, and how much of it new work could have: proc_meminfo(5).
package meminfo

import (
	"errors"
	"os"
	"strconv"
	"strings"
)

// Read returns all memory, and what is available without swapping, both in bytes.
func Read() (total, available uint64, err error) {
	total, available, _, err = read()
	return total, available, err
}

// Free returns how much more fits into memory and swap, in bytes.
func Free() (uint64, error) {
	_, available, swap, err := read()
	return available + swap, err
}

func read() (total, available, swap uint64, err error) {
	b, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return 0, 0, 0, err
	}
	return parse(string(b))
}

// parse takes a host without a word about swap for one that has none.
func parse(meminfo string) (total, available, swap uint64, err error) {
	found := 0
	for line := range strings.Lines(meminfo) {
		name, rest, _ := strings.Cut(line, " ")
		number, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
		kib, err := strconv.ParseUint(number, 10, 64)
		if err != nil {
			continue
		}
		switch name {
		case "MemTotal:":
			total = kib << 10
			found++
		case "MemAvailable:":
			available = kib << 10
			found++
		case "SwapFree:":
			swap = kib << 10
		}
	}
	if found != 2 {
		return 0, 0, 0, errors.New("no MemTotal and MemAvailable in /proc/meminfo")
	}
	return total, available, swap, nil
}
