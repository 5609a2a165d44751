/*
 * CARRIED(name) { set it; migration(); check it; }
 * REFUSED(name, "code", "a part of the blocker's reason") { set it; } keeps its process and descriptors afterwards.
 * DENIED(name) { FAILS(EPERM, call); } runs before the moves and after them.
 * Each is a process of its own, in an empty directory, and has the helpers of case.h.
 */
#include "../../fidelity/testdata/case.h"

#define CARRIED CASE
#define REFUSED(name, code, reason) \
	static void probe_##name(void); \
	CASE(name) { probe_##name(), migration(); } \
	static void probe_##name(void)
#define DENIED(name) \
	static void probe_##name(void); \
	CASE(name) { probe_##name(), migration(), probe_##name(); } \
	static void probe_##name(void)

#define FAILS(error, call) CHECK((long)(call) == -1 && errno == (error))

/* As NEEDS, in a CARRIED probe. */
#define IF_PRESENT(call) do { if ((long)(call) == -1) { SYS(creat("absent", 0600)), migration(); return; } } while (0)

/* An expression has the same value after the moves. */
#define STAYS(value) do { long before = (value); migration(); CHECK((long)(value) == before); } while (0)
