// Package prefill says for which containers a target fills memory before the freeze, and restores the rest lazily.
package prefill

// pagesAtOnce is how many pages a process may have on average for CRIU to restore all of them: that takes no longer than to arrange
// that they come later.
const pagesAtOnce = 512

// Pays tells whether so many processes with so many private pages are such a container.
func Pays(processes int, pages uint64) bool { return pages > uint64(processes)*pagesAtOnce }
