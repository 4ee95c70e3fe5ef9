// Package simulation runs whole servers on virtual time, under overlapping faults or planned changes. It has no code
// but its tests, which need the build tag "simulation":
//
//	go test -tags simulation ./test/system/simulation -v
//
// Servers start from configuration text through program.Run. They are driven through nats.go, the Paho MQTT client,
// HTTP, the commands, signals and /healthz. The network, the disks of file stores, the object service, a shared
// database and time are simulated. Compiled-in drivers stand for scripts, and for a backend that decides on subjects.
//
// # A run with faults
//
// A seed picks one, three or five servers, and a subset of the features, operations and faults. For 30 seconds the
// features' clients work and an operator changes streams, while up to four faults are in effect. Faults prefer the
// writes that follow an unusual event on a server (see moments). Then they end, and the checks run: once at once, and
// again after all servers have lost power. To recover, the operator does only what `trellis doctor` prints.
//
// The ledger judges by what clients saw:
//
//   - Every acknowledged message reaches every consumer, mirror, source, forward, webhook and MQTT session that should
//     get it, unchanged or transformed as deployed. A replay has no gaps, even during faults. Each schedule fires once.
//   - A message that MQTT has acknowledged is in the stream that captures its topic, once.
//   - Plain publishes, a transform's publications, copies of rejected messages and client events are stored at most
//     once, and in order. The parts of a split message are stored together.
//   - Each stored order has exactly one note from a split. When the faults have ended, the retained list of devices has
//     those that are connected.
//   - A message passes each hook once. No client gets a rejected message, or uses a subject that the backend refuses.
//   - A publish that got an error or "no responders" is in no stream, also after a pause longer than an election.
//   - No sequence is given twice, and no message ID is stored twice.
//   - Filters, order per key, confirmed acknowledgements, limits and retention hold. A deleted stream stays deleted.
//   - A cluster keeps its consumers, also those of a stream that has lost its memory. A deleted one stays deleted.
//   - Messages are redelivered and expire, whatever the servers' clocks have said.
//   - The updates of a key-value bucket are linearizable.
//   - A server exits or refuses to start only with a full or failing disk, a damaged store, or the wrong bucket. A
//     single server also refuses to start while its database is down.
//   - A server answers the PING of an idle client at once, whatever else it waits for.
//   - When /healthz passes everywhere, any server may be stopped or wiped. When the faults end, everything serves.
//
// Faults leave a good copy of everything (see copies), so no loss is excused, with these exceptions. A stream in memory
// is forfeited when too many of its servers restart. After the loss of a majority, a stream that lives only on the
// survivor owes everything, and one with a replica there owes the messages in that replica. Its consumers, MQTT
// sessions, and a stream that was being scaled or moved to other servers are not judged then. When all servers are
// restored from backups on empty directories, only the streams in memory are lost.
// When all restart on empty volumes, everything is forfeited, but the cluster must serve again.
//
// # Outages of the database
//
// Some seeds have streams in a shared database, which goes down for 2 to 12 seconds at a time. In some of those, that
// is the only fault. Until the first other fault, the ledger demands more:
//
//   - A plain publish, publication, copy or event is stored, or counted as dropped, even if the queues are full.
//   - A stream in another store keeps its leader, and acknowledges every publish.
//   - While a backlog of many megabytes is stored, its publisher and its subscribers wait for less than a second. So
//     does a JetStream publish to that stream, for an acknowledgement or an error.
//
// # A run of planned changes
//
// A publish without a reply subject may be lost in a fault, so TestPlannedChanges has none. A seed picks a cluster, or
// a hub with a leaf cluster that has its own JetStream domain. For 12 seconds an operator in each cluster steps leaders
// down, scales and moves streams, reloads, and restarts servers by SIGTERM or lame duck mode. Meanwhile clients on both
// sides publish and flush. Some also subscribe, and a few of their messages are requests. In some seeds the leader
// queues are small enough to fill up.
//
//   - A message that a flush has confirmed is stored, or counted as dropped. The counts name no messages, so the check
//     compares their sum with the number of missing ones.
//   - No message is stored twice, or before an earlier one of its connection. No subscriber gets one twice.
//   - An acknowledged request is stored, and one that had no responders is not.
//
// The operator avoids the manual's exceptions. It restarts no hub that has a leaf cluster, and no server while a stream
// has two replicas, or while one that the hub publishes to has a single replica.
//
// # A run on old folders
//
// In TestOldFolders, three servers stop at different times, up to two get an old or an empty folder, and they start in
// any order. In between, a client creates and scales streams, and publishes.
//
//   - Every acknowledged message that could still be exported from a disk is served, or is in a stray that doctor
//     reports.
//   - A run with intact folders leaves no stray.
//
// # A run near the limits
//
// In TestNearLimits, three to five servers and two accounts have limits for files and memory, of which 60 to 90 % are
// used. Some seeds also have a tiered stream of four times max_file. An operator makes one change after another: it
// steps leaders down, stops and starts servers, scales, replaces peers, moves, restores and deletes streams, and fills
// a stream until that is refused.
//
//   - A publish that fits is never refused, also in the middle of a change.
//   - No account and no server passes its limit by more than the manual allows, also while a server is down.
//   - Every replica on a running server becomes current.
//   - A new stream avoids a server that has much less room than another. A move that does not fit is refused.
//   - The consumer of a mirror or source ends with it, whichever server is down.
//
// # Seeds
//
// Each seed runs in a child process, so a search goes on after a panic or a hang. A failure prints the seed and its
// operations and faults. At the end, a table shows which operations have met which faults. This searches on one core,
// and keeps the full history of each failure, with the servers' logs:
//
//	TRELLIS_SIMULATION_FIRST_SEED=5000 TRELLIS_SIMULATION_SEEDS=1000 TRELLIS_SIMULATION_HISTORIES=/tmp/histories \
//	  go test -tags simulation ./test/system/simulation -run 'TestSimulation$' -parallel 1 -timeout 0 -v
//
// For planned changes, use -run 'TestPlannedChanges$', and for runs near the limits -run 'TestNearLimits$'.
//
// A seed fixes the features and the kinds of operations and faults, but neither Go's scheduling nor the servers' own
// random numbers. So repeat a failure with -count or through test/repo/replay, and give its fix a small test.
//
// # Adding to it
//
// Add a file that calls register, like these:
//
//   - feature_limits_test.go: a feature creates streams, starts clients with world.repeat, and adds checks with
//     world.finally. One that needs a transform also registers a script, as in feature_audit_test.go.
//   - operation_reload_test.go: an operation calls world.operation.
//   - fault_partition_test.go: a fault calls world.fault, and undoes itself. One that destroys data asks copies first.
//
// A feature lists the parts of the product that it covers. TestEveryPartIsSimulatedOrExcused, in
// test/repo/architecture, fails for each module, hook, grant and kind of source that is in no such list, unless it has
// an excuse there.
//
// An operation that must lose no plain publish also goes into plannedChanges.
//
// To prove that a kind of fault is found, plant it with internal/base/mistake, and list it in mistakes_test.go.
// That search takes minutes, and depends on chance.
//
// # Not covered
//
// The catalogue is a real file, so it survives a power loss whole and never finds its disk full.
// The object service replaces the S3 driver, and the database replaces the SQL drivers. The database fails for all
// servers at once, and no stream moves into it or out of it. Runs are too short for index pages, or to outgrow a Raft
// log. Work takes no virtual time, so the ledger notices a server that waits, but not one that is busy.
//
// There are no gateways, plugin runtimes, NATS Streaming or servers of earlier versions; the excuses in
// test/repo/architecture name further parts. Streams do not move between slow disks, and a server near its limits meets
// no fault but a kill. Leaf nodes meet no faults, and extend no domain. In planned changes, no service publishes, and
// no message is split.
package simulation
