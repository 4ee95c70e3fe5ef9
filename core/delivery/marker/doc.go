// Package marker recognizes the protocol's own messages without a payload: delete markers, the ends of batches and
// schedules, status messages and header-only deliveries. What judges payloads lets them pass.
//
// Any client can write the headers of a marker. So a message with a payload is never one, and on the way to a stream a
// header counts only where the protocol gives it its meaning. Otherwise it would get an empty message past a schema.
//
// # Design
//
//   - A transform is still called for a marker. Skipping it would also skip its checks of the publisher. If it needs a
//     payload and may be a guard, a client may delete only where it could write {}.
package marker
