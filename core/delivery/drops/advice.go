package drops

var advice = [NumCauses]string{
	InboxFull:      "Publish with acknowledgements, so that publishers wait for the stream, or give it a faster store.",
	StreamRefused:  "Raise the limits of the stream, account or server, or correct the publisher. The log says which.",
	StreamClosed:   "Publish with acknowledgements, and repeat a message that gets none. The log names the stream.",
	SlowConsumer:   "Let the subscribers read faster, or read from a stream. The log names them.",
	NoStall:        "Let the subscribers read faster, or remove `no_fast_producer_stall`. The log names them.",
	TooLarge:       "Give all servers the same `max_payload`, or send smaller messages. The log names the receiver.",
	InvalidSubject: "Remove the white space from the subjects that the service sends.",
	Masked:         "Deliver the stored messages on a subject that the transform covers. The log names the receiver.",
	SplitFailed:    "Raise the limits of the stream, so that it takes all parts of a split message. The log names it.",
	RejectsFull:    "Let the transform reject fewer messages, or make the receiver of its `rejects_to` faster.",
	PublishFailed:  "Let transforms publish fewer messages, or make their receivers faster. The log has the reason.",
	ClientEvent:    "Make the transforms, streams and subscribers of client events faster. The log names the account.",
	APIQueueFull:   "Send fewer requests to the JetStream API at a time.",
	NoLeader:       "Publish with acknowledgements, and repeat a message that gets none. The log names the stream.",
	MQTTRefused:    "Correct the MQTT clients, their permissions or the transform. The log names the client.",
	ConnectionClosed: "Check the network between the servers, unless one has just stopped. " +
		"The log names the connection.",
	Command: "Choose a subject that is no request to the server. The log names the sender.",
}

// Advice returns what prevents the loss, in sentences.
func (c Cause) Advice() string { return advice[c] }
