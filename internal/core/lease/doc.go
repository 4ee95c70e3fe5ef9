// Package lease schedules the re-checks that renew the logins of live connections.
//
// A [Scheduler] keeps a queue and a pace for each backend, which is an entry of the authenticator chain. It tracks only
// the leases that await a verdict. Reloads, announcements, changed keys and the option recheck merely make them due.
//
// A due lease goes through the chain at once, with a [Check] in its context. The chain makes each call through [Call],
// which turns the renewal away from a backend that is paced. The lease then waits in the queue of that backend,
// whichever has issued it. So a backend's pace covers all renewals that reach it, and what the rest of the chain can
// decide, such as the removal of a configured user, waits for nobody.
//
// A backend is paced from its first failure, because a rate limiter need not identify itself: nginx answers 503 by
// default. For the same reason one failure says nothing about a lease. Without a verdict, a lease ends only if, for the
// whole grace period, the backend has answered nobody or has failed for this lease again and again.
//
// New logins are never paced, and their failures do not set the pace: a stranger could otherwise delay revocations.
//
// Scheduler.mu guards all state. It is not held while a holder or a backend is called.
package lease
