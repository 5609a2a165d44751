package cluster

// Store formats. A master that rewrites a record drops the fields it does not know, so a field may be written only once the format that
// introduced it is in force: see store.State.FormatInForce. The leader raises the format when every master supports it.
const (
	Format1 = 1 + iota
	Format2
	Format3
	Format4
	Format5
	Format6
)
