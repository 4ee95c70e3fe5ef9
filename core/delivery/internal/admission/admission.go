package admission

// Facts describe one message, and the stream that captures its subject.
type Facts struct {
	Sender  Sender
	Request bool // the message has a reply subject
	Split   bool // it is one part of a split message
	Hold    Hold
	Queue   Queue

	Leaderless bool // no interest leads to the stream
	Stopped    bool // interest does, but the stream's store has failed
	Checked    bool // the sender has just looked for a leader again, and has asked the queue for its state
	NoRoom     bool // the message cannot be kept for later
	TimedOut   bool // the sender may wait no longer for a leader
}

// Sender says how the source of a message can be slowed down.
type Sender uint8

// The senders.
const (
	Unstoppable Sender = iota // such as a route or gateway, whose messages the old leader is waiting for
	Client                    // waits, and has its messages queued
	LeafNode                  // waits only for a hold
	Service                   // never waits, since the change of leader may need it, but has its messages deferred
)

// Hold is the state of a planned change of leader.
type Hold uint8

// The holds.
const (
	NoHold    Hold = iota
	ShortHold      // of this JetStream cluster, and still expected to end soon
	LongHold       // of this JetStream cluster, and taking longer
	LeafHold       // for a stream across a leaf node connection
)

// Queue is the state of the messages that wait on this server for the stream's leader.
type Queue uint8

// The states of a queue.
const (
	Empty      Queue = iota
	Waiting          // it has messages
	Confirming       // it has messages, and a leader may be about to answer
	Replay           // it is sending its messages to a leader
	LongReplay       // it has been doing so since an outage, for longer than a request may wait
)

// IsReplay reports whether the queue is sending its messages.
func (q Queue) IsReplay() bool { return q == Replay || q == LongReplay }

// Action is the next step for a message.
type Action uint8

// The actions. Those from Enqueue on may lead to another decision.
const (
	Send            Action = iota // to all receivers; a request may find no responders
	SkipStream                    // send it to all receivers but the stream
	Drop                          // count the stream's copy as dropped, and Send
	DropBehindQueue               // count it likewise, and SkipStream
	Refuse                        // send it to nobody
	Decline                       // answer the request with an error of the stream, and SkipStream
	Enqueue                       // keep the stream's copy in the queue, and SkipStream
	Defer                         // keep the whole message until the hold ends
	Check                         // look for a leader again, and let the queue go on if there is one
	AwaitShortHold                // until the hold ends or becomes a long one
	AwaitRelease                  // until the subject is no longer held
	AwaitQueue                    // for one polling interval
	AwaitLeader                   // likewise, but counted against the sender's timeout
)

// Decide returns the action for a message. The first case that applies wins.
func Decide(f Facts) Action {
	held := f.Hold != NoHold
	queueable := f.Sender == Client && !f.Request && !(f.Split && held) && !f.NoRoom
	wouldBeLost := f.Leaderless && !f.Request // a requester learns of it by "no responders"
	switch {
	// A hold comes first: the old leader still has its subscription, but must get no new message.
	case held && f.Sender == Service && !f.NoRoom:
		return Defer
	case held && f.Sender == Service && f.Request: // it would overtake the deferred ones
		return Refuse
	case f.Hold == ShortHold && queueable:
		return AwaitShortHold
	case f.Hold == LongHold && queueable: // so that the client's other traffic goes on
		return Enqueue
	case held && (f.Sender == Client || f.Sender == LeafNode):
		return AwaitRelease

	// A stopped stream refuses requests itself, and keeps the plain messages that reach it. So only a message that
	// would overtake the queue has to wait for room there.
	case f.Stopped && queueable:
		return Enqueue
	case f.Stopped && (f.Request || f.Split):
		return Send

	// Only clients have messages in the queue, so other senders cannot overtake their own.
	case f.Sender != Client && wouldBeLost:
		return Drop
	case f.Sender != Client, f.Queue == Empty && !wouldBeLost:
		return Send

	// A client's message has no leader to go to, or must stay behind the queue.
	case !f.Checked:
		return Check
	case queueable:
		return Enqueue
	case f.Queue == Confirming: // a short wait may spare it a refusal or a drop
		return AwaitQueue
	case f.Queue == LongReplay && f.Request:
		return Decline
	case f.Queue.IsReplay(): // it ends, so no message need be dropped
		return AwaitQueue
	case f.Split && f.Request: // the parts of a message must share their receivers
		return Send
	case f.Split:
		return Drop
	case f.Request:
		return SkipStream
	case !f.TimedOut:
		return AwaitLeader
	case f.Queue != Empty:
		return DropBehindQueue
	}
	return Drop
}
