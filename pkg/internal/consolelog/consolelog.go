// Package consolelog has what the runtime and a migration both know of the two files of a console's log.
package consolelog

const (
	// Rotated ends the name of the older file.
	Rotated = ".1"
	// Word is what a target's engine carries if it imports that file, which then lies beside the newer one.
	Word = "rotated-console-log"
)
