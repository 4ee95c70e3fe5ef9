// Package turns shares a first-in, first-out resource, such as a link or a journal, between flows of writes.
//
// A write waits for all earlier writes in the resource, so a [Scheduler] admits only a window of bytes and queues the
// rest. A flow with few bytes in flight bypasses the queue. Queued writes are admitted by self-clocked fair queueing,
// so flows get equal bandwidth, and each keeps its order.
//
// The window follows the time that large writes take. It grows while that is within a multiple of the shortest such
// time, so a long link or a slow sync stays busy, and shrinks once further bytes only queue. A flow that has the
// resource to itself may queue for longer, because a disk stores more when each sync covers more bytes.
//
// If writes are late even at the minimum window, the resource itself may have become slower. The scheduler then drains
// its queue and measures a new baseline, from which the window grows again. It repeats that for as long as the window
// depends on the baseline, because a standing queue would hide that the resource is fast again.
package turns
