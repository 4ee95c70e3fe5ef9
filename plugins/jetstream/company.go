package jetstream

// company is who has published to a stream lately. It is of whoever has the service's messages.
type company struct {
	last uint64 // the connection that the last message came from
	row  int    // how many came from there before it, one after the other
	calm int    // how many were published since a consumer sent something, up to calmFrom
}

func (c *company) note(connection uint64) {
	c.calm = min(c.calm+1, calmFrom)
	if connection != c.last {
		c.last, c.row = connection, 0
		return
	}
	c.row++
}

// alone tells whether only one connection has published lately.
func (c *company) alone(connection uint64) bool { return connection == c.last && c.row >= 8 }

// calmFrom is how many messages are published in a row before a stream is taken for one that consumers have little to say to.
const calmFrom = 256

// disturb notes a message of a consumer.
func (c *company) disturb() { c.calm = 0 }

// undisturbed tells whether only publishers have sent anything lately.
func (c *company) undisturbed() bool { return c.calm == calmFrom }
