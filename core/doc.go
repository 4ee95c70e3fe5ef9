// Package core is the root of the packages that make up the message broker. It holds no code.
//
// The core speaks the NATS protocol, and has no streams, drivers or monitoring. To embed a whole server, use
// [github.com/trellismq/trellis/server]. To write a plugin, start with [github.com/trellismq/trellis/sdk].
//
// # Running a broker
//
//   - [github.com/trellismq/trellis/core/broker] is the place to start, and has an example. It accepts clients,
//     delivers their messages, and lets code in the same process take part as a service.
//   - [github.com/trellismq/trellis/core/account] defines accounts, their limits, and the permissions of connections.
//   - [github.com/trellismq/trellis/core/passage] says where in a message's way through the broker a transform runs.
//   - [github.com/trellismq/trellis/core/codec] adds a client protocol to a broker.
//
// # Configuration
//
// A broker takes its options as Go values. These packages read them from files:
//
//   - [github.com/trellismq/trellis/core/config] loads a server's configuration file and command line.
//   - [github.com/trellismq/trellis/core/certs] turns the tls blocks of that file into configurations for crypto/tls.
//
// # Parts that work without a broker
//
//   - [github.com/trellismq/trellis/core/protocol] parses and writes the NATS wire protocol.
//   - [github.com/trellismq/trellis/core/subject] checks subjects, and matches them against wildcards.
//   - [github.com/trellismq/trellis/core/sublist] is the index that finds the subscriptions of a subject.
//   - [github.com/trellismq/trellis/core/clock] is the source of time and timers, which a test can replace.
//   - [github.com/trellismq/trellis/core/tenure] keeps a replaced driver open until the calls into it have ended.
//
// # Tests
//
// [github.com/trellismq/trellis/core/broker/brokertest] starts a broker for a test, and
// [github.com/trellismq/trellis/core/clock/clocktest] has a clock that the test moves.
//
// The other packages are the server's own parts. docs/design/architecture.md follows a message through them.
package core
