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
//
// # Pace
//
// A backend gets up to 16 renewals at a time, and at most half of its max_calls, but at least one. It starts with two,
// and gets more only while they take at most 250 ms longer than a single one. So logins do not queue behind them in a
// service with few workers.
//
// Failures slow the renewals down to one every 2 seconds, and answers speed them up again. If a lease fails again and
// the next one is answered right afterwards, there is no rate limit, and the pace returns to 10 a second.
//
// Retry-After pauses the renewals of that user for up to 5 minutes. It pauses all renewals if it is at most 2 seconds,
// or once three users in a row get it.
//
// If a login fails while renewals keep a backend at its limit, they pause, and the login is tried up to ten more times
// within the authentication timeout. Other servers do not pause.
//
// Decisions on subjects have a second queue and pace at each backend, for the subjects and users that package decision
// suspects. So the failures of one room slow down neither the re-checks of others nor their end of the grace period.
// In that queue, a failure sends all leases of its subject and its user to the back.
//
// # Grace
//
// A lease without a verdict for the grace period ends in two cases:
//
//   - The backend has answered no call for that long, in at least 3 tries.
//   - The backend has failed for this lease for that long, in at least 8 tries, 2 seconds or more apart. Tries that get
//     Retry-After count for all leases of the user.
package lease
