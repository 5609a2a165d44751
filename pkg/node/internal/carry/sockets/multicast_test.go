package sockets

import "testing"

func FuzzParseGroups(f *testing.F) {
	const igmp = "Idx\tDevice    : Count Querier\n2\teth0      :     1      V3\n\t\t\t\t010000E0     1 0:00000000\t\t0\n"
	const igmp6 = "1    lo              ff020000000000000000000000000001     1 0000000C 0\n"
	if all := parseGroups(igmp, igmp6); len(all) != 2 || all[0].Value[0] != 2 || all[0].Value[groupAt+4] != 224 || all[1].Value[groupAt+8] != 0xff {
		f.Errorf("got %v", all)
	}
	f.Add(igmp, igmp6)
	f.Fuzz(func(t *testing.T, igmp, igmp6 string) {
		for _, join := range parseGroups(igmp, igmp6) {
			if len(join.Value) != requestSize {
				t.Errorf("a request of %d bytes", len(join.Value))
			}
		}
	})
}
