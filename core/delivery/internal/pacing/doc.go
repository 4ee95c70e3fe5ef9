// Package pacing decides for how long a congested receiver may stall a publisher.
//
// A [Pacer] belongs to one publisher, and describes its current read. It also keeps a flood through a blocking
// transform from overrunning its receivers: a publisher that shares round trips to the plugin is faster, so it may look
// ahead only while they keep up.
package pacing
