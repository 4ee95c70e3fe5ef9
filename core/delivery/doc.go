// Package delivery matches published messages to subscriptions and writes them to their receivers.
//
// A [Dispatcher] holds the accounts of one server. A [Source] publishes in one account, and a [Target] receives.
// Each source caches a match entry per subject, which holds everything that depends on the subject alone: permissions,
// mappings, transforms, service imports and destinations. Output is staged per target during a batch, which is the
// input of one read, and written once per target at its end. Nothing on this path allocates per message.
//
// A [Publisher] adds what only connections need to a source: publish permissions, publish transforms and message
// tracing. Connections and services plug in through [Sender], [Subscriber] and [Service].
//
// Another server is a target with a [Peer], and a source per account that calls [Source.PublishRouted]. It learns what
// to send from each account's [interest.Local]. A gateway learns it from [Account.WatchForGateway].
//
// A message that no member of its queue group accepts is rerouted to another server; see reroute.go.
// While an account moves between two routes to a server, a [RouteSelector] chooses the one for its messages.
//
// Services read and publish for users through a [runner.Delegate]. A message gets its kind where it enters, and
// package verdict decides by that kind which receivers may get it. What is sent on someone's behalf is marked
// with [Message.MarkDelegated], and reaches no receiver as a command.
//
// State that needs no routing lives in the packages that this one imports; README.md lists them.
//
// # The components of a source
//
// A source begins and ends batches (source.go), and leaves each message to its components. A component has its own
// fields, and points to those others that it calls; source_components.go connects them. Most read the first two.
//
//	profile       who sends; sendsFor names the kinds              profile*.go, sends_for.go, input_wait.go
//	sourceBatch   the generation, pipeline and memory of a batch   source_batch.go, message_kind.go
//	cacheGuard    visits by other goroutines between batches       cache_guard.go, sweep.go, peer_selector.go
//
//	matcher       caches match entries                             matcher.go, cache.go, entry.go
//	entryBuilder  computes them                                    entry_builder.go, entry_peers.go, rewrite.go,
//	                                                               crowd.go
//	publishCheck  says what the source may publish                 publish_check.go, delegate_*.go
//	peerInput     reads the marks in frames of other servers       peer_input.go
//
//	deferrer      leaves slow egress hooks to another goroutine    deferred*.go
//	deliverer     chooses the receivers of a message               deliver.go, shadow_copy.go, trace_delivery.go,
//	                                                               crowd_delivery.go
//	gate          holds or queues it for a stream's leader         gate*.go, hold_source.go, split_queue.go
//	egress        runs export, import and deliver transforms       egress*.go
//	readerCheck   says whether one receiver may get it             reader_*.go, skip_reason.go
//	backlogger    leaves a tenant's transforms to its backlog      backlog*.go
//	importer      carries it through service imports               service_import.go, response.go, requestinfo.go
//	peerOutput    frames it for other servers                      peer_output.go, peer_limits.go
//	rerouter      finds another server for a queue group           reroute*.go
//	splitter      keeps the parts of a split message together      split*.go
//	output        stages and writes the frames                     output.go, staging.go, fanout.go, parallel.go,
//	                                                               backpressure.go, stall.go, queue_pins.go
//
//	tracer        records the way of a traced message              trace*.go, peer_trace.go
//	feedback      records why a message was not delivered          feedback.go
//
// A [Publisher] (publisher.go, decide.go, observe.go, capture*.go) has two more:
//
//	ingressQueue  runs publish transforms                          ingress*.go
//	leafInput     screens the messages of a leaf node              leaf_input.go, leaf_share.go, leaf_stored.go
//
// The usual message passes only the matcher, the deliverer and the output. The deliverer calls the gate, the egress
// and the readerCheck only if the match entry or the message says that they may apply.
//
// A feature that concerns several components keeps its rules in one place, so these files have methods of several:
//
//	closed.go, command.go, reader.go                  subjects on which not everybody may publish or receive
//	audience.go, leaderless.go, stream_*.go           where a stream is, and whether it has a leader
//	own_writes.go                                     which replica of a stream answers a direct get
//	leaf.go, leaf_implied.go, gateway*.go, mqtt_*.go  leaf nodes, gateways, and the copies that MQTT stores
//
// # The state of a server
//
// All sources share the state of the dispatcher, which is in these files:
//
//	dispatcher.go, account.go, imports.go, receiver.go    the accounts
//	generation*.go, transforms.go, map_subject.go         their mappings and imports, and the transforms
//	subscription*.go, shadow.go, global.go                subscriptions
//	announce.go, withdraw.go                              the interest that other servers learn of
//	target.go, peer.go, peer_drain.go, peer_flush.go      receivers
//	streams.go, leader_queue.go                           [Streams]: their subjects, locations and leader queues
//	hold*.go                                              [Holds]: the stops for a planned change of leader
//	pause*.go                                             [Pauses]: the requests to pause publishers
//	client_events.go, latency.go                          what the server publishes about clients and services
//
// # Holds and leader queues
//
// A hold stops a stream's publishers during a planned change of its leader, and deferredMessages keeps the whole
// messages of services meanwhile. Package leaderqueue keeps the stream's copy of clients' messages while there is no
// leader. Package admission decides which applies to a message, and the source's gate carries that out. A hold stops a
// client for 250 ms before its messages are queued, and defers 8 MiB. Package hold has its other limits.
//
// # Caches
//
// A source's match entries are its only caches of routing. They include the entries after publish transforms, those for
// the shares of a message, and those in exporting accounts. An entry is rebuilt when the stamp of its subject or the
// policy of its source has changed. These events must change one of them:
//
//   - A subscription, shadow or hold comes or goes: the account's list changes the stamp itself.
//   - A subscription gets a limit, a weight, a stream mark or renumbered deliveries, or its user gets other
//     permissions: [Subscription.Invalidate], which covers the shadows in the exporting accounts.
//   - A reply path comes or expires, or a stream's subject gains or loses its queue: InvalidateSubject on the list.
//   - Imports, transforms, a peer's permissions or limits, a gateway's distance, or the subjects of an entry group
//     change: Invalidate on the list of every account concerned.
//   - The source gets another account, other permissions, another echo or an authorizer's answer:
//     [Source.Invalidate].
//   - A reload or a new JWT changes mappings, client events, limits or logging: a new [Generation], which each source
//     takes with its next batch.
//   - An account gets another route to a server: [Dispatcher.SetRoutes], which each source follows with its next batch.
//
// The entries for a response through an import or with a reply prefix, and for a message that leaves a backlog, are
// built anew each time.
//
// # Locks
//
// A source belongs to one goroutine at a time and has no lock. The order is: a connection's or service's lock,
// Dispatcher.mu, a subscription list's lock, an interest table's lock, an outbox's lock, the timer wheel's lock.
// No other is taken under a backlog's.
//
// # Design
//
//   - Output is staged by copying, at most 64 KiB per target and 1 MiB per batch: an unbounded fan-out overflows the
//     CPU cache, and vectored writes from the read buffer gain nothing at 16 or 100 KiB. A message is framed once per
//     distinct sid, so subscribers share the bytes.
//   - Caches are private, over a locked trie. A shared cache costs 224 ns per lookup once it overflows, against 13 ns,
//     and a copy-on-write trie 1 ms per update on wide levels. Each bucket of subjects has its own generation, or every
//     SUB would invalidate every cache. A change of a wildcard invalidates only the subjects that it matches.
//   - A destination for each of many subscribers would make a new subject slow, and need memory for every pair of
//     clients. So an entry has one destination for a crowd, which all sources share; see crowd.go.
//   - The caches share the cache_memory budget. A source keeps 64 subjects, and more only for subjects that it has used
//     before, so one-off reply subjects do not fill it.
//   - Stream imports are shadow subscriptions in the exporter's account, as in nats-server. They are then ordinary
//     interest, and queue groups span accounts without extra code. Service imports and gateway reply prefixes are
//     resolved in the match entry, which saves a lookup per message.
//   - A hub keeps one interest table per account for all its leaf connections, so an idle connection costs little. It
//     ignores gateway prefixes in their replies, which could otherwise divert a subject.
//   - Mappings and publish transforms rename alike: both imply interest towards leaf nodes, and leafInput.routeRenamed
//     chooses the queue groups for both. A transform's result decides that, since it may keep most subjects.
//   - The stored subject of a delivery is checked where it enters from a leaf node, because servers behind routes and
//     gateways do not know the leaf node's user.
//   - Deliver transforms work on the read buffer, and block a client's goroutine if they wait. That needs no copy.
//     Routes, gateways and services send for many clients, and leave a slow transform to their deferred queue.
//   - A tenant's deliver transforms run on the publisher's goroutine only for its own connections. Other sources copy
//     into its backlog, and never stall for it, so a full backlog disconnects the subscriber. The backlog uses the
//     pipeline that is current when a message leaves it: removing a slow transform then drains it, and it keeps no old
//     generation open.
//   - A connection holds one [Generation] per read, and a stream's inbox one per write. Counting per message would cost
//     two atomic operations, and no message may see parts of two generations.
//   - The goroutine that reads a message also writes it, once per batch and without blocking. A standing writer
//     goroutine costs 50 % more CPU per request.
//   - An uncontended mutex costs 19 ns, against about 50 ns of work per small message. So permissions are cached per
//     subject, and statistics are added once per batch.
//   - A routed message skips mappings, publish transforms and service imports, so these run exactly once.
//   - Each request through a service import gets a temporary reply subject that leads back.
//   - When a service's inbox is full, a client waits, and another server is asked to pause its clients. A service that
//     never blocks, such as the transport between JetStream servers, runs on the publisher's goroutine.
//   - A sweep frees what the caches of idle sources still refer to. Weak pointers would cost on every message.
//   - A service without a delegate gets no stored message that the account's transforms select.
package delivery
