package consensus

import "time"

// maxRoundTrip is the longest time that counts as the distance of a server. A later answer has waited somewhere.
const maxRoundTrip = silenceTicks * tickInterval

// RoundTrip returns the longest of the round trips to some servers. That of a server is known once it has answered a
// call, as the members of a group answer its leader, and is 0 before.
func (n *Node) RoundTrip(servers ...string) (longest time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, server := range servers {
		if p := n.peers[server]; p != nil && p.up {
			longest = max(longest, p.roundTrip)
		}
	}
	return longest
}

// noteAnswer updates the round trip. It falls at once and rises by steps, because most slow answers have waited for a
// disk or in a queue.
func (p *peer) noteAnswer(took time.Duration) {
	took = min(took, maxRoundTrip)
	p.roundTrip = min(took, p.roundTrip+(took-p.roundTrip)/2)
}
