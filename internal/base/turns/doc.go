// Package turns shares a first-in, first-out resource, such as a link or a journal, between flows of writes.
//
// A write waits for all that has entered the resource before it, so a [Scheduler] lets in only a window of bytes and
// holds the rest. A flow with little under way is never held. Held writes enter by self-clocked fair queueing, so flows
// get equal bytes, and each keeps its order.
//
// The window follows the time that large writes take. It grows while that is within a multiple of the shortest such
// time, so a long link or a slow sync stays busy, and shrinks once further bytes only queue. A flow that has the
// resource to itself may queue for longer, because a disk stores more when each sync covers more bytes.
package turns
