// Package tarfile reads and writes the entries of package fstree as a tar archive.
//
// It reads what GNU tar, bsdtar, star and container tools write, and writes POSIX tar. Package archive/tar handles the headers. This package adds
// what that lacks:
//
//   - Holes, in time that follows the data: all four of GNU tar's formats are read, and 1.0 is written.
//   - Extended attributes and ACLs in each dialect. They are written as SCHILY.xattr records.
//   - Sockets. Tar has no type for them, so they are empty files with the comment "vzcluster socket".
//   - Removals of earlier entries, as empty files with the comment "vzcluster removal".
//   - Paths of any length. A directory about 4000 bytes deep gets a symbolic link at the top of the archive, with the comment
//     "vzcluster shortcut", and what is below it is named through that link. No name is then longer than PATH_MAX, and the archive grows with the
//     number of entries alone. Other programs extract the files to the right place, and the links besides.
package tarfile

// MaxWindow is the largest window of zstd that nodes read, in bytes: that of 'zstd --long'.
const MaxWindow = 128 << 20

const (
	blockSize = 512

	paxComment      = "comment"
	socketComment   = "vzcluster socket"
	removalComment  = "vzcluster removal"
	shortcutComment = "vzcluster shortcut"
	// ShortcutPrefix begins the name of each shortcut. The rest is random, so that no entry of the tree has the same.
	ShortcutPrefix = ".deep-"

	// Package archive/tar expands holes when it reads these records, and drops them when it writes. It is shown another prefix of the same length.
	sparsePrefix = "GNU.sparse."
	standIn      = "GNU_sparse."
)

func padding(size int64) int64 { return -size & (blockSize - 1) }
