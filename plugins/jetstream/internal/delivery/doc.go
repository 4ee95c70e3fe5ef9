// Package delivery decides which client receives each message of a consumer, and when. [Pull] keeps the queue of pull
// requests with their priorities and pins; [Push] handles heartbeats and flow control; both apply rate limits and
// replay timing.
//
// The package has no locks, goroutines or clock. The consumer's goroutine owns every value, passes in the time as Unix
// nanoseconds, and sends what accumulates in the [Outbox].
package delivery
