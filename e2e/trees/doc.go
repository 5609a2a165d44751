// Package trees tests that a container's files stay what they are on every path that they take, between ext4, XFS and btrfs.
package trees
