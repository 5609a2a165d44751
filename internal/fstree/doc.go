// Package fstree says what a container's root contains, and reads, writes, measures and removes such trees.
//
//	Walk -> Entry -> Shift -> Writer        a copy; package tarfile has the same entries in an archive
//
// A tree is everything below a directory on the same mount, btrfs subvolumes included. It has every type of file, with owners, modes, times, hard
// links, holes and the attributes that [Carried] names.
//
// A tree is not trusted. All work is done by descriptor, no symbolic link is followed, and nothing is opened in a way that can block. Depth has no
// limit: an entry takes the same time and memory at any level, and the number of open descriptors grows only with the depth's logarithm.
package fstree
