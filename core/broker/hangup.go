package broker

// unreadMost is how much of what follows a refused message's first line may have
// arrived with it for the connection to end in order. It is what clients know of
// servers of this protocol, whose first read is this small.
const unreadMost = 512

// hangUp closes the connection of a client that is finished. One that is sending
// a message too large finds it reset, as by a server that has stopped reading;
// clients tell that apart from an end in order. What it was sent before it has
// been given to the system by now.
func (c *Client) hangUp(s socket) { s.hangUp(c.unread > unreadMost && c.Reason() == PayloadTooLarge) }
