// Package memtrack finds out which memory pages of running processes have changed, without soft-dirty, which many kernels lack and CRIU's
// own pre-dump needs.
//
//	New -> Look (the processes run; every round) ... -> Last (they are frozen) -> Close
//
// A process is stopped and made to open a userfaultfd, which moves to this process. Its anonymous mappings are registered meanwhile, and new ones
// in a further stop. They are write-protected asynchronously: the first write to a page costs a fault that the kernel resolves alone.
// PAGEMAP_SCAN (Linux 6.7) tells which pages were written and protects them again in one step. Older kernels only say which pages there are: nobody is
// watched then, and all memory named in each round.
//
// What can't be followed that way is named as such ([Change.Sure] false), and its content has to be compared: processes that refuse, small new mappings, private
// mappings of files, and everything of a process that reads files with O_DIRECT, since a device writes into a page without a fault.
// New processes and mappings, exec, fork, mremap: whatever the kernel does not show as protected counts as changed.
//
// The injected system call is the work of a process of its own ([ServeOpener]). If that one is killed within those some 100 microseconds, the
// other one goes on in the wrong place and crashes.
package memtrack
