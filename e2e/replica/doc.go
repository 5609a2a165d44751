// Package replica tests replicas on real hosts with unlike file systems: rounds, moves, failovers, power cuts and full disks.
package replica
