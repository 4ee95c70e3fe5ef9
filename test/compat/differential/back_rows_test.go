package differential

// The reasons that several rows share.
const (
	ofConfiguration = "It concerns the configuration or the process, and those do not move."
	ofConnections   = "It concerns connections and messages on their way, of which nothing is stored."
	ofResponses     = "It concerns what a server reports, and not what it stores."
	ofRequests      = "It concerns how a request is handled. It leaves a state that both servers know."
	ofMixedServers  = "It concerns the two programs side by side, and the way back copies into one of them."
	noDifference    = "The text mentions nats-server, but names no difference."
)

func withCases(beginning string, cases ...string) backRow {
	return backRow{beginnings: []string{beginning}, cases: cases}
}

func withReason(reason string, beginnings ...string) backRow {
	return backRow{beginnings: beginnings, reason: reason}
}

// backRows has a case or a reason for each documented difference, by page. See documentedDifferences. If you add a
// difference, ask whether it lets Trellis keep something that nats-server refuses or reads otherwise.
var backRows = map[string][]backRow{
	"compatibility.md": {
		withCases("an account's JetStream limits |", "limits of the account", "limits of the server"),
		withCases("MQTT sessions with an empty", "MQTT with an empty default_js_domain"),
		withCases("the `consumer` of a mirror or source |", "named consumer without acknowledgements",
			"source with a named consumer", "mirror with a named consumer", "source with a named consumer in a cluster",
			"source with a named consumer of a work queue", "source with a named consumer that has a filter"),
		withCases("a source that is added", "source that was added later"),
		withCases("a source whose filter is changed", "source whose filter was widened"),
		withCases("`republish` into a stream |", "republished messages"),
		withCases("`default_max_consumers` |", "1,001 consumers", "1,000 consumers in a cluster",
			"consumers above the limit that the system account reports", "consumers within the stream's own limit"),
		withCases("a plain message that ends a schedule |", "schedule that a plain message has ended"),
		withCases("rollups |", "rollup at a limit"),
		withCases("duplicates |", "IDs in the duplicate window"),
		withCases("extreme times |", "source that starts in the year 9999", "schedule in the year 9999",
			"consumers with extreme times"),
		withCases("ack floor |", "removed messages below pending ones", "start beyond the end",
			"start beyond the end in a cluster"),
		withCases("`ack_policy: all` |", "removed messages below pending ones"),
		withReason(ofConfiguration, "name |", "post-quantum keys |", "other rules of 2.15.4 |",
			"`{{account-hash()}}` |", "`-t` |", "flags |", "missing protections |",
			"`--signal`", "`store_dir` |", "overlapping mappings |",
			"mapping functions |", "expired OCSP staple |", "OCSP modes", "`tpm` |", "`verify_and_map` |",
			"`--tlscert` beside"),
		withReason(ofConnections, "reply subjects in", "acknowledgements from a leaf node |",
			"a subscriber that stops reading |", "a subscriber that stays far behind |", "message tracing |",
			"`traceparent`", "`deny` and stored messages |"),
		withReason(ofRequests, "an account without JetStream |", "durability |", "a get from a mirror |",
			"unpinning a client |"),
	},
	"replication.md": {
		withCases("A consumer's `num_replicas` and `mem_storage`", "consumer with one replica in memory",
			"consumer with fewer replicas than its interest stream"),
		withCases("A step-down of a consumer with", "consumer with more replicas than its stream"),
		withReason("Leaders and peers do not move: nats-server chooses its own.", "**A consumer's leader",
			"For ten minutes after", "Consumer requests need no meta leader", "`META.RESCUE`"),
		withReason(ofConfiguration, "`cluster_traffic: owner`", "A full store does not disable"),
		withReason(ofMixedServers, "The replication protocol"),
	},
	"monitoring.md": {
		withReason(ofResponses, "Trellis also serves `/subsz`", "Some older fields", "`/connz` and the system request",
			"In `/connz`, a connection that", "While a server waits", "`/leafz` takes", "Responses have the header",
			"Times are in UTC", "A closed connection keeps", "Each publisher has", "The server remembers the newest",
			"`cpu` is measured", "In `/jsz`, a follower", "The meta group takes", "`/raftz` has no",
			"No endpoint shows", "The closed connections include", "A client whose publishes"),
	},
	"websocket.md": {
		withReason(ofConnections, "In Trellis, the handshake", "Even after a protocol error", "A compressed message",
			"`/leafnode` without", "The `mqtt` sub-protocol", "If the `websocket` block has the only login"),
	},
	"../guides/clusters/gateways.md": {
		withReason(ofConnections, "The [limits of routes]", "Trellis implements only", "If the other side of a gateway",
			"A server learns at most", "A server remembers the"),
		withReason(ofResponses, "`trellis top`"),
	},
	"leafnodes.md": {
		withReason(ofConnections, "A nats-server closes the connection", "If you use WebSocket compression",
			"A nats-server in a leaf cluster", "If a leaf cluster connects one account",
			"The output that is queued", "Leaf nodes do not count"),
		withReason(ofResponses, "`$SYS.REQ.USER.INFO`"),
	},
	"streaming.md": {
		withReason("Nothing of NATS Streaming moves, and TestBackListsWhatNATSServerTreatsDifferently sees that named.",
			"mixed clusters |", "changing the mode |", "clustering with", "partition lists |", "channel names |",
			"delivery inbox |", "inboxes |", "publish requests |", "byte counts |", "raised limits |", "redelivery |",
			"ack inboxes |", "monitoring of followers |"),
	},
	"streams.md": {
		withCases("If its upstream uses sequences again", "source of a recreated upstream",
			"mirror of a recreated upstream"),
		withCases("As in nats-server, updates skip", "consumers above a lowered max_consumers",
			"consumer that delivers into its own stream", "sealed stream above its limits"),
		withReason("A case would need two clusters in operator mode. TestThePlanNamesAMissingTier in package online "+
			"gives the plan their responses.", "An account JWT can have a *tier*"),
		withCases("A source with another filter", "source whose filter was widened"),
		withReason(noDifference, "Streams [behave as"),
		withReason(ofMixedServers, "A fast batch can pass"),
	},
	"consumers.md": {
		withCases("If a consumer got `trellis.filter`", "consumer with a filter expression"),
		withReason(ofRequests, "A client can answer `-NAK uncounted`"),
		withReason(noDifference, "Consumers [behave as"),
		withReason(ofMixedServers, "If the stream is on a nats-server", "`CENTRAL` now stores",
			"If a nats-server applies"),
	},
	"mqtt.md": {
		withCases("nats-server refuses topics with a space", "MQTT topics with a space",
			"MQTT names that only look unusual"),
		withCases("nats-server also refuses a client ID", "MQTT client IDs"),
		withCases("MQTT 3.1.1 clients can be members", "MQTT shared subscription"),
		withReason(ofMixedServers, "In two cases, Trellis cannot tell"),
	},
	"mqtt-sessions.md": {
		withCases("The first CONNECT in an account", "MQTT in the same domain",
			"MQTT in a domain that nats-server lacks", "MQTT without the domain of nats-server",
			"MQTT sessions that stay in their domain"),
		withCases("Trellis adds fields to the session records", "MQTT shared subscription"),
		withCases("With an empty `default_js_domain`", "MQTT with an empty default_js_domain"),
		withReason(ofMixedServers, "is on a server that has left", "If both the hub and the leaf node",
			"If a leaf node uses the hub's JetStream"),
	},
	"intended_test.go": {
		withCases("After a purge of a file stream", "stream that never had a message"),
		withCases("Nothing leaves a sealed stream", "sealed message with a TTL"),
		withCases("Likewise, nats-server removes acknowledged", "sealed interest stream with acknowledged messages",
			"sealed work queue with acknowledged messages"),
		withCases("Sealing sets", "sealed counters", "sealed schedules"),
		withCases("nats-server applies a stream's limits before", "rollup at a limit"),
		withCases("At a restart nats-server forgets the ids", "IDs in the duplicate window"),
		withCases("If a stream no longer has sequence 1", "source that was added later"),
		withCases("nats-server applies consumer_limits", "consumer without acknowledgements under consumer_limits",
			"upstream with consumer_limits", "consumer that is older than consumer_limits"),
		withCases("The floor of Trellis", "removed messages below pending ones"),
		withCases(`With the ack policy "all"`, "removed messages below pending ones"),
		withCases("nats-server forgets the selection", "unfinished selection of last messages"),
		withCases("In nats-server a time before 1677", "source that starts in the year 9999",
			"consumers with extreme times"),
		withCases("nats-server takes a schedule at the zero time", "schedule in the year 9999"),
		withCases("nats-server deletes the record that clears", "MQTT retained message that was cleared"),
		withReason(ofResponses, "The text of a JSON error", "nats-server counts the hidden consumers",
			"nats-server names the consumers", "After a restart nats-server reports", "Both servers respond while",
			"nats-server sometimes loses the advisories", "nats-server announces recovered streams",
			"A purge by subject makes", "After some purges and rollups", "The count of nats-server drifts",
			"nats-server also counts the removal", "nats-server announces every +TERM",
			"When a pending message is removed", "nats-server answers the first update",
			"The consumer of a mirror or source has a name", "Each server shows the time", "A negative limit is none",
			"The zero time is no pause"),
		withReason(ofRequests, "Trellis takes a body of white space", "When a message of a batch",
			`With "discard: new", nats-server counts`, "In a batch that has passed", "nats-server refuses a wrong",
			"If the last message of a fast batch", "nats-server finds nothing for multi_last",
			"A reset without a sequence", "A purge or rollup makes", "Trellis gives a message up",
			"On a busy machine", "A consumer that is made durable", "A wider filter does not bring back",
			"After an update removes all filters", "When a new filter excludes",
			"nats-server does not redeliver after"),
		withReason("Only nats-server keeps more, or accepts more.", "A restart ends consumers with mem_storage",
			"nats-server lets delete markers", "nats-server accepts a TTL of more than"),
		withReason("The positions skip no message, and TestBackAfterRandomOperations moves such states.",
			"A mirror that has no message steps", "The servers step over removed"),
		withReason("It concerns what nats-server does with later messages, whoever has made the stream.",
			"In rare cases a mirror", "A schedule goes on firing"),
		withReason(ofConnections, "Trellis marks a retained PUBLISH", "nats-server sends retained messages of",
			"After an UNSUBSCRIBE", "When a SUBSCRIBE changes"),
	},
}
