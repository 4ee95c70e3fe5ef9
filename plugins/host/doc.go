// Package host runs the drivers that plug into the broker.
//
// It owns the registry of compiled-in drivers ([Registry]), loads plugins ([Plugins]), resolves a configuration to the
// authenticators that it names ([Plugins.Plan]), and manages their life cycle. An artefact is a plugin's executable,
// WASM module or service address.
//
// A driver opened with one set of settings is a generation, and is immutable. A reload opens the new generations beside
// the old ones and swaps one pointer. Each old generation is closed when its last call has returned. The package also
// checks a driver's calls to sdk/host against its grants.
//
// The broker uses [Authentication], which calls a chain of authenticators and fails closed: an error, a panic or a
// timeout rejects the connection. server/node creates it, passes it to the broker, and reloads it.
//
// Only a driver knows which attempts are equal, so operators set how long results are cached, but not the key. A new
// attempt does not join a call that has timed out for another caller.
//
// # Rules for plugins
//
// These answer problems in other plugin systems, among them EMQX, HiveMQ, Mosquitto, Pulsar, Envoy, Traefik and Nomad.
//
//   - There is one contract for every runtime. Otherwise users rebuild or fork to move a plugin out of process.
//   - Plugins get batches, without waiting to fill them. A remote call per message halves the rate, or worse.
//   - Capabilities are flags, never type assertions. A proxy satisfies every optional interface, and wrappers hide
//     them.
//   - Authentication has four outcomes, and errors fail closed. Otherwise an error counts as "not mine", or a rejection
//     has no reason.
//   - Required plugins open before any listener, so no client gets in before a security plugin is up.
//   - Blocking calls are bounded and off the I/O loop, so one slow lookup does not stop the broker.
//   - The driver names its cache key. A key that includes the socket misses on every reconnect.
//   - A driver gets only the fields that it declares, so credentials do not reach plugins that do not need them.
//   - Generations are immutable and closed by reference count, so reloads do not leak.
//   - Starting needs no network, so a registry outage does not become a broker outage.
//   - The host restarts plugins, with back-off, so a crashed plugin does not stay down.
//   - The host never reattaches to processes of an earlier broker. A reused pid would get an unrelated process killed.
//
// # Outages of an authenticator
//
// One client's input can make a driver fail. So failures count as an outage only if the entry has accepted or rejected
// no login since they began, and one of these holds:
//
//   - The driver is compiled in, and its backend accepts no connections. For the driver http, status 503 counts too.
//   - The entry fails on credentials that it has accepted before.
//   - The entry fails for two users from two addresses. If it has never given a verdict, one address is enough.
//
// Failures for several users from one address are only a note in doctor.
//
// The failures of a plugin that is down end with its return. The backend of a compiled-in driver is probed during an
// outage. The host sends no login of its own, because a backend may count that. So a probe can show that a backend is
// unreachable, and that it no longer is, but not that it works again. After such a success, or three minutes after
// the latest failure of a login or a probe, the state is unknown until the next verdict.
package host
