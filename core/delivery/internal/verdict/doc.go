// Package verdict decides where a message may go.
//
// Transforms select messages by subject, but users choose the subjects to which the server sends stored messages and
// copies. The rule is that such a message goes only where it neither escapes a transform nor gains the server's rights.
// [Decide] applies it to the [Kind] of a message, its [Receiver], and the [Selection] of facts about the two. The
// caller finds those facts, so this package has no state and knows no subjects.
//
// Stream imports and service imports are different receivers, because only the hooks of a stream import look inside the
// response to a get. A subject on which the requester may not publish is a receiver too.
//
// The response to a get is marked in its reply subject, which imports and peers pass on unchanged. The mark is tested
// only where the response enters a server or an exporting account. If a publish transform guards the reply subject, the
// response itself changes, once for all receivers, so that check is outside the table.
package verdict
