// Package hold has the rules for stopping a stream's publishers during a planned change of its leader.
//
// The stream sends a [Request] to all servers. Package delivery applies that as a set of subscriptions, and keeps them
// for as long as their [Lease] lasts: until the release, or 3 s after the last renewal.
//
// A leaf cluster may also ask its hub, which does not trust it. Such a hold cannot be renewed, and ends after 5 s. Each
// wait for it adds four times its length to the publisher's [Budget], which time pays off. A publisher that owes 15 s
// is not held. So in the long run, repeated holds pause a publisher for at most a fifth of the time.
package hold
