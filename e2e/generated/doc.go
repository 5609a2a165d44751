// Package generated migrates seeded programs, and compares what they observe with and without a move. testdata/program.h describes them.
package generated
