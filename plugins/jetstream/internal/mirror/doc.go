// Package mirror copies messages into a stream from other streams: from the one that it mirrors, or from its sources.
// The stream that is copied from is the upstream.
//
// Each upstream has a worker. The worker creates a push consumer on the upstream through the ordinary JetStream API, so
// the upstream may be in another account or domain. After a gap, a timeout or a rejected message, the worker abandons
// that consumer and starts a new session from the last stored message.
package mirror
