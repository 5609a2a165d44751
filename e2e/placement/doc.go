// Package placement tests shared memory, failovers against the rules, and rebalancing with its default settings, each in a lab of its own.
package placement
