// Package mirror copies messages into a stream from other streams: from the one that it mirrors, or from its sources.
// The stream that is copied from is the upstream.
//
// Each upstream has a worker. The worker creates a push consumer on the upstream through the ordinary JetStream API, so
// the upstream may be in another account or domain. After a gap, a timeout or a rejected message, the worker abandons
// that consumer and starts a new session from the last stored message.
//
// An upstream that is restored from a backup, or recreated, uses sequences again. Its timestamps reveal that: a message
// at or below the offset that is later than all copied ones was never copied. So a session starts by time, which needs
// no other request than that for the consumer, and compares only timestamps of the upstream. A source copies such
// messages. A mirror cannot, and stops.
//
// An update that changes the filters of a source replaces its worker and its consumer; see predecessor.go. A source
// copies no message a second time after such an update, or after a restore of its upstream; see restored.go.
package mirror
