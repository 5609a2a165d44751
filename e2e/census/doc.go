// Package census lists all that a guest can set through the kernel's interface, and what a live migration does with each entry.
//
// entries.txt is written by `make census`. Its areas are syscall, prctl, fcntl, madvise, ioctl, socket-ioctl, sockopt, family, link, address,
// route, rule, neighbour, firewall and sysctl.
//
// # Verdicts
//
// verdicts/AREA.txt gives each entry of its area one verdict. A line "VERDICT | PROBES | REASON" is followed by indented names:
//
//	# A comment.
//	carried | keepalive fidelity:options | read, and set again
//		SOL_SOCKET/SO_KEEPALIVE SOL_TCP/TCP_KEEPIDLE
//	leaves no state | | only reads
//		SOL_TCP/TCP_INFO
//
// The verdicts are "carried", "leaves no state", "refused", "denied to guests" and "known change". A * in a name stands for any text. Use it only
// where one reason covers all, also the entries of later kernels. A whole name overrides a pattern; patterns must not overlap, and each must match.
//
// # Probes
//
// "carried", "refused" and "denied to guests" need probes of that kind, which together set each of the line's entries. The other verdicts may name any.
// Probes are in probes/*.c (see probe.h) and probes/*.sh:
//
//	carried_NAME() { sets it; }
//	show_NAME() { prints it, which must be the same after an abort and two moves; }
//	refused_NAME() { # CODE: a part of the blocker's reason
//		sets it
//	}
//	denied_NAME() { fails 'a part of the error' COMMAND; }
//
// The probes of the files with one base name share two guests: one for those that are refused, one for the others. A line "create: ARGS" in a comment
// adds to the arguments with which these are created. A denied probe runs before the moves and after them.
//
// `needs 'a part of the error' COMMAND` ends a probe on a kernel without the feature, as NEEDS does in C. Add such a probe to TestUnlikeHosts in e2e/vm,
// where the feature must be present.
//
// fidelity:NAME is a CASE, a FIXTURE or HOLDS that a test names, a shell case or a test of e2e/fidelity.
//
// `make test-census` runs the probes, with the guests of e2e/fidelity: GOTEST_ARGS='-run Census/BASE' selects a file. This package's own tests need no lab.
// With -update they write the reference in docs/design/state.md.
package census
