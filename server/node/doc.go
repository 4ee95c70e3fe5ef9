// Package node assembles one server from the core, a list of modules and a configuration. Package server wraps it for
// embedding, and cmd/program adds flags, signals and other process matters. It imports no module, no storage driver and
// no plugin runtime, so a program links only those that it lists.
//
// A [Node] is an ordered list of components (component.go): those of the core, and between them those of the modules,
// by stage. That list alone determines what starts, reloads and stops in which order, and what monitoring reports.
// Where the core calls into a module, it finds a value whose type package wiring declares.
//
// # Design
//
//   - The network is injected, not switched globally. Tests run whole servers on virtual time, each as a host of an
//     in-memory network. OCSP and the auth and SQL drivers still use the system's.
//   - No sync.Mutex is held across a commit. Its waiters cannot give up, and stop virtual time. A change carries its
//     checks to the meta leader's decision, or queues on a wait.Mutex.
//   - Options of missing modules are checked, and refused at the start. Ignoring them would be unsafe, and not parsing
//     them would hide the file's other errors.
//   - In a reload, every component first prepares its change, which may fail and has no visible effect. Then all commit
//     or all abort.
//   - A shutdown is a list of phases under one deadline (shutdown.go). They stop the components in reverse order too.
//   - While a cluster imports the data of nats-server, the components that need streams start later than the rest.
//   - One injected clock per server drives pings, deadlines, ack waits and expiry. The core, the engine, JetStream,
//     MQTT, account JWTs and NATS Streaming each run a timer wheel on it. Replication uses real time, as do the cluster
//     nodes and bridges of NATS Streaming and the timeouts of its requests.
package node
