// Package sessions checks that a client that stays for long sees what a new one sees.
//
// MQTT clients, an HTTP reader and a webhook stay connected, or keep their sessions, while three servers go through a
// history of package histories: reloads, restarts, edits, deletions and restores of streams, takeovers, and stalls of
// one server. One subscriber is slow, and one member of a shared subscription hangs. Two things must hold:
//
//   - After each step, a ledger finds every confirmed message at each client that should have it, and nothing that a
//     purge or a later message has replaced.
//   - At the end, the clients get the same for some further messages as new clients of a single new server with the
//     final configuration. A device that has been away since the start has a session on both, or on neither.
//
// A search changes each option of the three modules, and max_payload, the certificates and the passwords. The clients
// follow to new addresses and logins. A new option fails a test until it has a change, or a reason why it has none.
//
// The servers run on virtual time. A seed fixes the steps, but not the scheduling, so a failure prints its history.
// This searches:
//
//	TRELLIS_SIMULATION_FIRST_SEED=1000 TRELLIS_SIMULATION_SEEDS=20 go test -tags integration ./test/system/sessions
package sessions
