// Package contract says what a built-in module may ask of the core, besides the public API of package broker.
//
// Modules do not import package delivery. Each of their needs has one name here, in one of these groups:
//
//   - [Core] has the drop counts, the budgets and the accounts, and leads to the groups below.
//   - [Service] has the options of an in-process service that only built-in modules may set.
//   - [Streams] keeps messages safe while a stream changes its leader, has none, or shuts down.
//   - [Transforms] runs transforms on stored messages, and answers questions about them.
//   - [Peers] waits for other servers, and takes the requests that they send through the system account.
//   - [MQTT] routes the copies that MQTT stores.
//
// A client protocol also implements the codec of package session, for which it needs [Message] and [Path].
//
// The package has no state. Outside modules cannot import it, so add to package module whatever they could use too.
package contract
