// Package memorder has further orders for a checker of package memtest.
package memorder

// The orders.
const (
	Grow    = 0x80 + iota // shuffle, and see that the first half is still one mapping
	Purge                 // have threads that give other memory back for ever
	Compact               // move one piece after the other to memory that was just given back, and home again

	// Again is added to Compact for each further time that the memory is given back.
	Again = 1 << 8
)
