// Package ha takes nodes, agents, masters and the network away, on one lab with storage that its nodes share, and checks what
// docs/failures.md promises.
//
// The witness is a [ledger]: a container that appends a line with its node, its epoch and a number to a file on its own disk, with an fsync
// after each. What the file says can't be undone by anybody's report: a second copy that ran for a moment has left a line.
package ha
