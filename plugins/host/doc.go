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
// timeout rejects the connection. internal/node creates it, passes it to the broker, and reloads it.
//
// Only a driver knows which attempts are equal, so operators set how long results are cached, but not the key. A new
// attempt does not join a call that has timed out for another caller.
package host
