// Package memorder has further orders for a checker of package memtest.
package memorder

// The orders.
const (
	Grow    = 0x80 + iota // shuffle, and see that the first half is still one mapping
	Purge                 // have threads that give other memory back for ever
	Compact               // move one piece after the other to memory that was just given back, and home again
	Scatter               // make many small mappings with content, for Realloc, and one that children get empty, for Wiped
	Realloc               // have threads grow those mappings, which moves them into each other's places, and check them
	Wiped                 // have a child check that its mapping is empty
	Detour                // move one piece after the other twice, unmap its home, and move it back

	// Again is added to Compact for each further time that the memory is given back.
	Again = 1 << 8
)
