// Package inherit has restored processes begin with their memory in place.
//
// CRIU forks itself for each process that it restores, so what is in its own memory the process has at once. While the container still runs elsewhere, a CRIU
// waits here for its images, in the container's cgroups. Its memory is filled with what has come of the container's:
//
//	New -- file --> CRIU starts, and makes room when it is asked to (criu/vz/inherit.c of our build)
//	Fill            copies what the store has, and follows it
//	Complete        when the container is frozen: says which mapping of which process gets what
//	                CRIU restores; each process takes its mappings, and notes it in the file
//	Read -> Spans   what is in place, and need not be brought by package lazypages
//
// Only blocks of the size of a huge page go that way, which the kernel then makes them: it hands on 512 pages by one entry of a page table, and a process that
// works with them has one fault instead of 512. Everything else, and whatever is not as expected, comes as it would without this package.
package inherit
