//go:build linux && !ordinary

package broker

// IsMember reports whether a client's connection is served together with others.
func IsMember(c *Client) bool { return c.target.out.transport.(*rawTCP).turns.Load() != notMember }

// LoudFor is how many small reads let a connection come back that brought much.
const LoudFor = loudFor

// LoneMost is how many turns alone make a connection leave that is busy.
const LoneMost = loneMost

// Crowd gives a member that has sent nothing many turns in crowded rounds, and reports whether it is hidden from the runtime's poller then.
func Crowd(c *Client) bool {
	t := c.target.out.transport.(*rawTCP)
	for range companyMost {
		t.takeTurn(&round{size: crowdFrom}, false)
	}
	return t.isHidden()
}
