// Package sequence draws sequences of commands and faults, runs them against the real programs, and judges the outcome by a model of
// the guests' files. docs/design/reliability.md describes it.
package sequence
