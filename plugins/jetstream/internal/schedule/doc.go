// Package schedule implements message schedules. A schedule is a stored message whose headers ask the stream to publish
// a message to another of its subjects later: once, at an interval, or by a cron pattern. Each subject holds at most
// one schedule. The stream itself is the only record, and [Scheduler.Recover] rebuilds the timers from it.
package schedule
