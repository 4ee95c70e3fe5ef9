package verdict

// Kind says what a message is.
type Kind uint8

// The kinds.
const (
	Published        Kind = iota // on the subject by which transforms select it
	ConsumerDelivery             // a stored message that a consumer sends with its stored subject
	GetResponse                  // a stored message inside the response to a get
	UserCopy                     // a dead letter, forward or scheduled message, whose subject any user may choose
	ConfiguredCopy               // a copy whose subject an operator or administrator has chosen, as with republish

	numKinds
)

// IsStored reports whether messages of the kind are read from a stream.
func (k Kind) IsStored() bool { return k == ConsumerDelivery || k == GetResponse }

// Receiver is the next step of a message. One that crosses into another account needs a verdict for the import, and
// another for its receiver there.
type Receiver uint8

// The receivers.
const (
	Client         Receiver = iota
	Stream                  // stores the origins of a copy, but not the stored subject inside a response
	Service                 // of the server; it might store or quote what it gets
	TrustedService          // runs the transforms itself on what it passes on, as MQTT does
	StreamImport            // leads to another account's subscriber
	ServiceImport           // leads to another account's service
	Leaf                    // stands for all readers behind its connection
	Route                   // or gateway; that server decides for its own receivers
	// DeniedSubject is a destination in the request of a user who may not publish there. It is judged with the request,
	// because only the user's own server knows its permissions.
	DeniedSubject

	numReceivers
)

// Selection is a set of facts about what selects a message and its destination.
type Selection uint16

// The facts. A transform selects a message by its stored subject or an origin.
const (
	// Masked means that a deliver transform of the receiver's account selects the message.
	Masked Selection = 1 << iota
	// LeavesMask means that an operator's deliver transform selects the message only before an import, and by a subject
	// that the import does not cover.
	LeavesMask
	// EgressSelected means that an export, import or deliver transform selects the message on either side of an import.
	EgressSelected
	// MissesPublish means that a publish transform selects the destination, and that the message has not passed it.
	MissesPublish
	// ToProtocol means that the destination belongs to a protocol of the server.
	ToProtocol
	// ToRequest means that JetStream or the system account takes requests or other commands at the destination.
	ToRequest
	// ToGuarded means that a publish transform names the destination, which is no inbox.
	ToGuarded
	// ToExported means that a stream export names the destination, which is no inbox, and there are deliver transforms.
	ToExported
	// ToSelected means that a transform at any hook selects the destination.
	ToSelected
	// ToDeadLetters means that the destination is a consumer's dead-letter subject.
	ToDeadLetters
)

// Verdict says what happens to a message.
type Verdict uint8

// The verdicts.
const (
	Refuse    Verdict = iota
	Transform         // it goes on after the receiver's hooks: deliver for a reader, export and import for an import
	Pass              // it goes on as it is
)

// rule is a verdict, and the facts of which any one turns it into Refuse. The zero value refuses everything.
type rule struct {
	verdict Verdict
	unless  Selection
}

var (
	pass      = rule{verdict: Pass}
	transform = rule{verdict: Transform}
)

var rules = [numKinds][numReceivers]rule{
	Published: {
		Client: transform, TrustedService: pass, Leaf: transform, Route: pass,

		Stream:        pass,
		Service:       pass,
		StreamImport:  transform,
		ServiceImport: transform,
		DeniedSubject: {Pass, ToRequest},
	},
	ConsumerDelivery: {
		Client: transform, TrustedService: pass, Leaf: transform, Route: pass,

		Stream:        {Pass, Masked | MissesPublish},
		Service:       {Pass, Masked},
		StreamImport:  {Transform, LeavesMask},
		ServiceImport: {Transform, LeavesMask},
		DeniedSubject: {Pass, ToRequest | ToGuarded | ToExported},
	},
	GetResponse: {
		Client: transform, TrustedService: pass, Leaf: transform, Route: pass,

		Stream:        {Pass, Masked | MissesPublish | ToProtocol},
		Service:       {Pass, Masked | ToProtocol},
		StreamImport:  {Transform, LeavesMask},
		ServiceImport: {Pass, EgressSelected | ToProtocol}, // the hooks of a request do not look inside a response
		DeniedSubject: {Pass, ToRequest},
	},
	UserCopy: {
		Client: transform, TrustedService: pass, Leaf: transform, Route: pass,

		Stream:        pass,
		Service:       {Pass, Masked},
		StreamImport:  {Transform, LeavesMask},
		ServiceImport: {Transform, LeavesMask},
		DeniedSubject: {Pass, ToSelected | ToDeadLetters}, // nats-server allows a schedule any target
	},
	ConfiguredCopy: {
		Client: transform, TrustedService: pass, Leaf: transform, Route: pass,

		Stream:        pass,
		Service:       {Pass, Masked},
		StreamImport:  transform,
		ServiceImport: transform,
		DeniedSubject: pass,
	},
}

// Relevant returns the facts on which the verdict depends. The caller of [Decide] need not find the others.
func Relevant(k Kind, r Receiver) Selection { return rules[k][r].unless }

// Decide returns the verdict on a message.
func Decide(k Kind, r Receiver, s Selection) Verdict {
	if s&Relevant(k, r) != 0 {
		return Refuse
	}
	return rules[k][r].verdict
}

// Filter returns those facts of s for which holds returns true.
func (s Selection) Filter(holds func(fact Selection) bool) (found Selection) {
	for rest := s; rest != 0; rest &= rest - 1 {
		fact := rest & -rest
		if holds(fact) {
			found |= fact
		}
	}
	return found
}
