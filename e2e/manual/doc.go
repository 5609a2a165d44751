// Package manual runs the examples of README.md and docs/ against a lab, and checks the commands that cannot run there and the links.
// docs/testing.md says how a block is marked.
package manual
