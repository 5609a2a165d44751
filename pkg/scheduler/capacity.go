package scheduler

// Room says how many more containers of one kind fit.
type Room struct {
	Count int `json:"count"`
	// Limits says of the nodes what kept the next one out: "3 nodes: memory".
	Limits Explanation `json:"limits"`
}

// Capacity tells how many more containers like r fit, placed one after the other as they would be, at most most (0: 1,000,000). m is not
// changed.
func Capacity(m *Model, r Request, most int) Room {
	if most <= 0 {
		most = 1e6
	}
	m = m.Clone()
	var out Room
	q := m.query(r)
	for ; out.Count < most; out.Count++ {
		n := m.choose(&q)
		if n < 0 {
			break
		}
		m.at, m.amount, m.need, m.sel, m.member = append(m.at, n), append(m.amount, q.amount), append(m.need, q.need), append(m.sel, q.sel), append(m.member, q.member)
		m.put(int32(len(m.at)-1), n, 1)
		m.price(&q)
	}
	out.Limits = m.explain(&q)
	return out
}
