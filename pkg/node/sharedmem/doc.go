// Package sharedmem makes the shared memory of a container that is on its way here while the container still runs elsewhere. CRIU would do that when it
// stands still: it makes a memfd for each anonymous segment and copies the content into it, which takes a second for each GiB or two.
//
//	Follow (the container runs) -> Take, Complete (everything has come) -> Serve (CRIU restores, and asks for segments) -> Close
//
// Our build of CRIU asks, at a socket among the images, for each segment that it is about to fill, and gets the one that is ready. Where nobody asks, or
// something is missing here, CRIU does all of it itself.
//
// Tmpfs files and System V segments are made by [Config].Create, and whoever takes them puts them in place. What they lack then comes from [Fill].
package sharedmem
