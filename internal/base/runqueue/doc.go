// Package runqueue lets a goroutine finish the work that it has caused, instead of waking other goroutines for it.
//
// A wake-up costs more than a message does. So where code would start a goroutine, it posts a [Task] to the [Turn] of
// its caller. The goroutine that owns the turn runs the tasks in order, once it holds no lock and has finished its own
// batch. A task may post further ones. Small writes wait for the end of the turn, so that each socket gets only one.
//
// A turn holds up its queued tasks, its writes, any input that it holds, and the duty of its goroutine, such as reading
// a socket. Three rules bound that:
//
//   - A turn takes only a few tasks. Further ones get goroutines of their own, so heavy load uses all processors.
//   - Before a task waits or computes for long, it calls [Turn.End], [Turn.Leave] or [Turn.Expect]. Other goroutines
//     then take over what the turn holds.
//   - The [Watchdog] does the same for a turn that lasts for more than 10 to 20 ms. So a task may block anywhere, as a
//     goroutine may, and the call before a wait only saves that time.
//
// A nil *Turn stands for a caller that has none. It takes no task and no write.
package runqueue
