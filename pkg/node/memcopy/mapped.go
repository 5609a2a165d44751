package memcopy

import (
	"slices"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/memtrack"
)

// Write protection sees one mapping. It finds all writes to a segment if all its mappings are protected, and nothing else has led to the segment since.

// mostMapped limits the size of all mappings together, as a multiple of the segment's data. Beyond it, scanning their page tables is no faster than a comparison.
const mostMapped = 16

// lookupPages could be compared in the time that it takes to look up a mapping in the kernel, and one more for each mapping that precedes it.
const lookupPages = 256

// protect begins to track writes to a segment that is no file. The result tells, under the freeze, whether all of them went through g.mappings;
// init is one of the container's processes. nil: they cannot be tracked.
func (c *Copier) protect(g *segment) (complete func(init int) bool) {
	whole := wholePages(g.watch.of.size)
	// A part could grow and shrink in place, which leaves no trace in System V's times.
	part := func(m memtrack.SharedMapping) bool { return m.End-m.Start != whole*memory.PageSize }
	if uint64(len(g.mappings))*whole > mostMapped*g.pages.Len() || slices.ContainsFunc(g.mappings, part) {
		return nil
	}
	if v := g.systemV; v != nil {
		if !v.settled || len(g.mappings) != v.state.Mappings || !c.protectMappings(g) {
			return nil
		}
		return v.unchanged
	}
	if uint64(len(g.mappings))*lookupPages+g.before > g.pages.Len() {
		return nil
	}
	// Other memory has no times of attachment, but without a descriptor only its mappings and their links in /proc lead to it.
	mappings := make([]kernel.Mapping, len(g.mappings))
	for i, m := range g.mappings {
		mappings[i] = kernel.Mapping(m)
	}
	file := c.writers.watch(g.file)
	holders, err := kernel.OnlyHolders(g.file, mappings) // else protection would only cost page tables and faults
	if err != nil || file == 0 || !c.protectMappings(g) {
		c.log.Debug("writes to shared memory can't be tracked: it is compared", "segment", g.id.ID, "err", err)
		return nil
	}
	if !holders.Unchanged() { // registering a mapping changes it
		if holders, err = kernel.OnlyHolders(g.file, mappings); err != nil {
			return nil
		}
	}
	// In this order: a close sends its event before it stops counting as a writer.
	return func(int) bool { return holders.Unchanged() && !c.writers.seen(file) }
}

func (c *Copier) protectMappings(g *segment) bool {
	return !slices.ContainsFunc(g.mappings, func(m memtrack.SharedMapping) bool { return c.track.Protect(m) != nil })
}

// unwritten returns those of some pages that are still protected in all mappings. The container is frozen.
func (c *Copier) unwritten(g *segment, pages *memory.Pages) *memory.Pages {
	for _, m := range g.mappings {
		unwritten, _ := c.track.Unwritten(m) // none after an error
		pages = common(pages, memory.PagesOf(runs(unwritten)))
	}
	return pages
}
