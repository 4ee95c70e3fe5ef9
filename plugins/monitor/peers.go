package monitor

// Leafz is the leaf node connections (monitoring, leafz).
type Leafz struct {
	envelope
	NumLeafs int        `json:"leafnodes"`
	Leafs    []LeafInfo `json:"leafs"`
}

// LeafInfo is one leaf node connection.
type LeafInfo struct{}

func answerLeafz(m *Monitor, q *query) (any, error) {
	q.flag("subs")
	if q.err != nil {
		return nil, q.err
	}
	return m.Leafz(), nil
}

// Leafz lists the leaf node connections.
func (m *Monitor) Leafz() *Leafz { return &Leafz{envelope: m.envelope(), Leafs: []LeafInfo{}} }
