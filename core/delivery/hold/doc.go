// Package hold has the rules for stopping a stream's publishers during a planned change of its leader.
//
// The stream sends a [Request] to all servers. Package delivery applies that as a set of subscriptions, and keeps them
// for as long as their [Lease] lasts: until the release, or 3 s after the last renewal.
//
// A leaf cluster may also ask its hub, which does not trust it. Such a hold cannot be renewed, and ends after 5 s. Each
// wait for it adds four times its length to the publisher's [Budget], which time pays off. A publisher that owes 15 s
// is not held. So in the long run, repeated holds pause a publisher for at most a fifth of the time.
//
// The hub holds its publishes because the old leader cannot forward them: each server of the leaf cluster gets its own
// copy, and the old leader cannot tell which of its copies the successor has too. A queue group would make the hub
// choose one server, but a nats-server chooses anew for each message, which breaks the order. The budget belongs to the
// publisher, because a leaf node could renew its own by reconnecting, and many leaf clusters would exhaust an
// account's.
package hold
