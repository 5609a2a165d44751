// Package fidelity tests that a live migration changes nothing that a workload can see, or is refused before the freeze.
//
// All cases of a group run side by side in one container and share its migrations. To add a case, write a CASE in a C file of
// testdata (see case.h), whose base name is the group; or add a pair of shell commands to shellCases; or a row to refusals.
package fidelity
