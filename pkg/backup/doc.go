// Package backup reads and writes the archives of backups and snapshots: a POSIX tar, usually compressed with zstd.
//
//	backup.json    the [Manifest]; first
//	rootfs/...     the container's files, with owners as the container sees them
//	volumes/NAME/  then each volume that the manifest lists, in that order; format 2
//	memory/...     instead of rootfs/ in the second archive of a snapshot: CRIU's images
//	.deep-...      symbolic links through which paths of more than 4000 bytes are named, if there are any
//	checksum       the BLAKE3 digest of the uncompressed tar up to this entry's header, in hex; last
//
// The PAX comment of backup.json may hold [cluster.Belongings] as JSON. Earlier releases pass over it, and would refuse a new field.
//
// In the archive of an import, rootfs/ may hold the volumes too: see [FormatMerged].
//
// Both directions stream. A reader learns only at the end whether the archive is intact, so it must not use what it has unpacked before then.
// The checksum finds accidents and edits; it is not a signature.
package backup
