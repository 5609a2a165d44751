// Package fswatch tells what may have changed in a directory tree since it was last asked, in time that grows with the changes and not
// with the tree. It is the [rootsync.Tracker] of a container's root.
//
//	Start -> Changed -> Changed ... -> Close
//
// The kernel reports every change on the file system that holds the tree (fanotify, Linux 5.17 or newer) with the handles of the directory
// and of the file, and the file's name. Handles are turned into paths only when somebody asks. What makes it complete:
//
//   - An event is queued after its change is done, and before the system call that made it returns. So nothing that frozen processes did is
//     missing, and what running ones do meanwhile is in the next answer.
//   - A directory's path is looked up when it is asked for. If it moved since the event, its new place is in Dirty.Trees.
//   - A file that is changed through another name than those in the tree is found by its inode.
//   - Stores to shared mappings and asynchronous writes (io_submit) raise no event. They need a file that is open for writing, which is
//     looked up in /proc until its last close raises an event. Where /proc may not show one, the answer is Dirty.Lost.
//   - Events are read all the time, so that the kernel's queue stays short. If it still overflows, if there are more changes than are worth
//     keeping, or if anything can't be resolved, then the answer is Dirty.Lost.
//
// It needs CAP_SYS_ADMIN and CAP_DAC_READ_SEARCH, and a file system whose handles can be opened: ext4, xfs, btrfs (a subvolume, too, if one of
// its parents is in the same mount), and overlay with index=on,nfs_export=on. Elsewhere Start fails and says why.
//
// docs/design/rootfs.md lists the ways in which a file changes, and what tells of each.
package fswatch
