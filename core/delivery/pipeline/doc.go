// Package pipeline runs messages through transforms.
//
// A [Pipeline] is one generation of configured transforms, grouped by hook. A [Chain] is its stages at one
// [HookPoint], with a cache of results that depend only on the subject. A [Run] takes a batch of messages through a
// chain: each stage sees its messages in order, and its output goes on to the later stages only.
//
// Package delivery decides which messages reach which chain. plugins/transforms validates what transforms return.
//
// Only drivers that declare Waits get a goroutine and a deadline. Others are plain function calls, so a compiled-in
// driver that blocks without declaring it cannot be interrupted. A rejection waits for earlier messages, which keeps
// +OK and -ERR in order.
//
// A transform may yield in the middle of a batch. Its results so far are then delivered and freed before it goes on, so
// no message fails for the size of another's output, and none is shown twice. A stage with a timeout yields for time
// too; see plugins/transforms.
//
// # Design
//
//   - Permissions apply before transforms, and emit after them. Otherwise every user would need permission for the
//     rewritten subjects.
//   - on_error defaults to reject, so a failed check lets nothing through.
//   - A rejection starts with "Permissions Violation for Publish to", because nats.go closes the connection on unknown
//     errors. A rejected request gets a reply, since clients do not link an -ERR to a request.
//   - After the publish hook, a new subject reroutes only service requests. A message would otherwise reach a
//     subscriber only if another one happened to match the old subject.
package pipeline
