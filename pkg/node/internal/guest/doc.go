// Package guest sets up what a distribution expects of its machine: a boot id, clocks that start at zero, and what its init system
// needs, which is behind [Init]. For systemd that is a cgroup tree, a terminal as console and settings that keep its services migratable.
//
// Most functions work on a container whose init exists but does not run: it waits to be executed, or is restored and held.
package guest
