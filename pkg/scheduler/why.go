package scheduler

import "fmt"

// reason says in words why container i goes to node to.
func (s *search) reason(i, to int32, after Objective) string {
	from := s.at[i]
	m := s.m
	name := func(n int32) string { return m.nodes[n].Name }
	switch {
	case s.flags[from]&nodeLeave != 0:
		return name(from) + " is to be emptied"
	case s.bad[s.sel[i]][from] != 0:
		return name(from) + " is not allowed for it: " + reason(s.bad[s.sel[i]][from]).String()
	}
	if after.Debt < s.now.Debt-same {
		for r, f := range s.free[from].promised() {
			if f < 0 {
				return fmt.Sprintf("%s has more %s reserved than it has", name(from), [...]string{"CPU", "memory", "disk"}[r])
			}
		}
		for _, g := range s.member[i] {
			if gr := s.groups[g]; s.domain[gr.key][from] != s.domain[gr.key][to] {
				return [...]string{"it shares a node or failure domain with its anti-affinity group", "its affinity group is elsewhere", "its group is unevenly spread"}[gr.kind]
			}
		}
	}
	if after.Heat < s.now.Heat-same {
		for d, dim := range s.prof.Dims {
			if dim.High > 0 && s.load[from][d] > dim.High && s.amount[i][d] > 0 {
				return fmt.Sprintf("%s of %s is at %.0f%%, above %.0f%%", dim.Name, name(from), 100*s.load[from][d], 100*dim.High)
			}
		}
	}
	if after.missed < s.now.missed {
		return "it prefers " + name(to)
	}
	// The resource that it evens out most.
	k, _ := s.slopes()
	pick, most := 0, 0.0
	for d := range s.nd {
		y := s.amount[i][d] * s.inv(to)[d]
		if g := k[d] * y * (s.load[from][d] - s.load[to][d] - y); g > most {
			pick, most = d, g
		}
	}
	return fmt.Sprintf("evens out %s: %s %.0f%%, %s %.0f%%", s.prof.Dims[pick].Name, name(from), 100*s.load[from][pick], name(to), 100*s.load[to][pick])
}
