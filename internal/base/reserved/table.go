package reserved

// ReaderInbox begins the reply subjects of the connections on which modules read streams for users.
const ReaderInbox = "$JS._READER"

// CalloutRequest and CalloutResponses are the subjects of an auth callout, in the account of its service.
const CalloutRequest, CalloutResponses = "$SYS.REQ.USER.AUTH", "$SYS._INBOX.>"

// NoDestination reports whether a stream must not send its messages to a subject that a user has chosen.
func NoDestination(name []byte) bool { return Command.Covers(name) || NoPublish.Covers(name) }

// Rule is a column of the table.
type Rule uint8

// The rules. The first four are those of nats-server, so that what it accepts is accepted here.
const (
	// NoPublish means that no client may publish there.
	NoPublish Rule = iota
	// SystemOnly means that only the clients of the system account may publish there.
	SystemOnly
	// NoReply means that no client may use it as a reply subject.
	NoReply
	// NoAck means that a stream may capture it only with no_ack: its acknowledgements would be taken for responses.
	NoAck
	// NoDelegation means that the server sends nothing there for a user or tenant: it would have the server's rights.
	NoDelegation
	// NoEmit means that no transform may send a message there, not even the operator's.
	NoEmit
	// NoStoredSubject means that a leaf node's delivery loses its stored subject, which a service would take for the
	// arguments of a request.
	NoStoredSubject
	// NoWildcard means that a deployed transform selects it only by a pattern that names its first token.
	NoWildcard
	// Request means that any message there is a request, so responses and deliveries need the user's permission.
	Request
	// Command means that the server acts on a message there, or is taken for its author. It includes Request.
	Command
	// Inbox means that responses are expected there, so a publish transform does not keep stored messages out.
	Inbox
	// ClientEvents means that only servers publish there, in an account that has the option client_events.
	ClientEvents
	// StreamInbox means that mirrors, sources, forwards and dead letters get the responses of other streams there.
	StreamInbox

	numRules
)

// Row is a set of subjects with its rules. A subject has the rules of all rows that it matches.
type Row struct {
	// Prefix begins the subjects. A "*" stands for one token, and a final ">" for at least one byte.
	Prefix string
	Rules  []Rule
	// API names the owner in the error of NoAck, and Events is a pattern that is exempt from that rule, or "".
	API, Events string
}

var table = []Row{
	{Prefix: "$", Rules: []Rule{NoWildcard}},

	// JetStream. Other subjects below "$JS." get the deliveries for mirrors and sources, with their stored subjects.
	{Prefix: "$JS.", Rules: []Rule{NoAck, NoDelegation, NoEmit}, API: "jetstream", Events: "$JS.EVENT.>"},
	{Prefix: "$JS.API.", Rules: []Rule{NoStoredSubject, Request, Command}},
	{Prefix: "$JS.*.API.", Rules: []Rule{NoStoredSubject, Request, Command}},
	{Prefix: "$JS.ACK.>", Rules: []Rule{NoStoredSubject, NoReply, Command}},
	{Prefix: "$JS.FC.", Rules: []Rule{NoStoredSubject, Command}},
	{Prefix: "$JS.SNAPSHOT.", Rules: []Rule{NoStoredSubject, Command}},
	{Prefix: "$JS.EVENT.", Rules: []Rule{Command}},

	// A message here confirms that a forwarded message is stored. Transforms know its retries by this reply subject.
	{Prefix: "$FWD.", Rules: []Rule{NoReply, NoDelegation, NoEmit, StreamInbox}},

	// Buckets hold the data of applications, so users and transforms may send there.
	{Prefix: "$KV.", Rules: []Rule{NoStoredSubject}},
	{Prefix: "$OBJ.", Rules: []Rule{NoStoredSubject}},

	// Replication. "$TRL." is an ordinary subject to nats-server, so clients and streams may use it. It has an effect
	// only in the system account, whose clients may also publish on "$NRG.".
	{Prefix: "$TRL.", Rules: []Rule{NoDelegation, NoEmit, NoStoredSubject}},
	{Prefix: "$JSC.", Rules: []Rule{NoAck, NoDelegation, NoEmit, NoStoredSubject}, API: "jetstream"},
	{Prefix: "$NRG.", Rules: []Rule{SystemOnly, NoAck, NoDelegation, NoEmit, NoStoredSubject}, API: "jetstream"},

	// The system account.
	{
		Prefix: "$SYS.", Rules: []Rule{NoAck, NoDelegation, NoEmit, NoStoredSubject},
		API: "system", Events: "$SYS.ACCOUNT.>",
	},
	{Prefix: "$SYS.REQ.", Rules: []Rule{Request, Command}},

	// In other accounts, these are ordinary subjects.
	{Prefix: "$CLIENT.>", Rules: []Rule{ClientEvents}},

	// Loop detection and the routing of responses through gateways. No service reads these subjects.
	{Prefix: "$LDS.", Rules: []Rule{NoDelegation, NoEmit}},
	{Prefix: "$GR.>", Rules: []Rule{NoPublish, NoReply, NoDelegation, NoEmit}},
	{Prefix: "_GR_.>", Rules: []Rule{NoPublish, NoReply, NoDelegation, NoEmit, NoWildcard}},

	// Responses. Any responder publishes there, so the server has no further rights.
	{Prefix: "_R_.", Rules: []Rule{NoReply, NoEmit, NoWildcard, Inbox}},
	{Prefix: "$JSC.R.", Rules: []Rule{StreamInbox}},
	{Prefix: "_INBOX.", Rules: []Rule{Inbox}},
	{Prefix: "_INBOX", Rules: []Rule{NoWildcard}}, // also a client's own prefix, such as "_INBOX_ann"

	// MQTT and NATS Streaming are clients: they have streams and get deliveries there. Their subjects contain topics
	// and channels, which the operator's transforms may rename.
	{Prefix: "$MQTT.", Rules: []Rule{NoDelegation}},
	{Prefix: "$MQTT.JSA.", Rules: []Rule{Inbox}},
	{Prefix: "_STAN.", Rules: []Rule{NoDelegation, NoWildcard}},
}
