// Package verdict decides where a message may go.
//
// Transforms select messages by subject, but users choose the subjects to which the server sends stored messages and
// copies. The rule is that such a message goes only where it neither escapes a transform nor gains the server's rights.
// [Decide] applies it to the [Kind] of a message, its [Receiver], and the [Selection] of facts about the two. The
// caller finds those facts, so this package has no state and knows no subjects.
package verdict
