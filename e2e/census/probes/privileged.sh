# shellcheck shell=sh
# create: --privileged

refused_segment_routing() { # network: settings of SEG6
	ip sr tunsrc set 2001:db8::1
}
refused_ioam() { # network: objects of IOAM6
	ip ioam namespace add 7
}
