package proc

import (
	"iter"
	"strconv"
	"strings"
)

// Mapping is an entry of maps or smaps.
type Mapping struct {
	Start, End, Offset uint64
	Permissions        string // four letters, as in "rw-p"
	Device, Inode      string
	Path               string // or a name such as "[vdso]", or empty
	Details            string // its further lines in smaps, for [Field] and [Bytes]
}

// Shared tells whether others see what the process writes there.
func (m Mapping) Shared() bool { return m.Permissions[3] == 's' }

// Link is its file's name below /proc/PID.
func (m Mapping) Link() string {
	return "map_files/" + strconv.FormatUint(m.Start, 16) + "-" + strconv.FormatUint(m.End, 16)
}

// Maps lists the mappings of a process. After an error the list is empty.
func Maps(pid int) (iter.Seq[Mapping], error) { return readMappings(pid, "maps") }

// Smaps is Maps with the details, for which the kernel walks all page tables.
func Smaps(pid int) (iter.Seq[Mapping], error) { return readMappings(pid, "smaps") }

func readMappings(pid int, name string) (iter.Seq[Mapping], error) {
	text, err := Read(pid, name)
	return parseMappings(text), err
}

func parseMappings(text string) iter.Seq[Mapping] {
	return func(yield func(Mapping) bool) {
		for rest := text; rest != ""; {
			line, details, _ := strings.Cut(rest, "\n")
			for rest = details; rest != "" && rest[0] >= 'A' && rest[0] <= 'Z'; {
				_, rest, _ = strings.Cut(rest, "\n")
			}
			word := func(end string) (w string) { w, line, _ = strings.Cut(line, end); return w }
			hex := func(end string) uint64 { n, _ := strconv.ParseUint(word(end), 16, 64); return n }
			m := Mapping{Start: hex("-"), End: hex(" "), Permissions: word(" "), Offset: hex(" "), Device: word(" "), Inode: word(" ")}
			m.Path, m.Details = strings.TrimLeft(line, " "), details[:len(details)-len(rest)]
			if m.Start < m.End && len(m.Permissions) == 4 && !yield(m) {
				return
			}
		}
	}
}
