package engine

// Front is what stands before one stream and speaks to clients. It is called by one goroutine at a time,
// but for Admit, Shrunk, Marker and Ready, which are called with the stream locked: they must be quick and must not call the stream.
type Front interface {
	// Admit tells whether the limits that go beyond the stream have room for a message of that size. The stream holds so many bytes already, with all that is
	// on its way to the store.
	Admit(size, held int64) error
	// Shrunk tells that the stream holds fewer bytes than it did, whatever has removed them.
	Shrunk(held int64)
	// Settled gives batches back, in the order of Append. Their messages are durable, unless Settings.Deferred says otherwise. It
	// may be called before Append returns, on its goroutine, and may call Append itself.
	Settled(batches []*Batch)
	// Marker makes the header of the marker that takes the place of an expired message, the last one of its subject.
	// It is not ok if there is to be none.
	Marker(subject, header []byte) (marker []byte, ok bool)
	// Ready tells that there may be something to take again.
	Ready(c *Consumer)
	// Happened tells of what nobody asked for.
	Happened(e Event)
}

// Event is something that happened to a stream or to one of its consumers.
type Event struct {
	Kind     EventKind
	Consumer *Consumer // nil if it is about the stream
	Seq      uint64    // of the message it is about
	Position uint64    // of its first delivery to the consumer
	Attempts int       // how often that was delivered
	Reason   string    // as the client gave it
	Err      error     // why the stream stopped
	Marker   *Message  // that was stored
}

// EventKind says what happened.
type EventKind uint8

// The events.
const (
	Stopped     EventKind = iota // the store of the stream cannot be written: appends fail
	Resumed                      // it can again
	Exhausted                    // a message was delivered as often as the consumer allows
	Terminated                   // a client wants no more deliveries of a message
	Disappeared                  // a message was removed from the stream before it was acknowledged
	Marked                       // a marker has taken the place of a message that expired
)
