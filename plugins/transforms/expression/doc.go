// Package expression compiles and evaluates CEL expressions over a message, for the rule driver and consumer filters.
//
// A [Program] is immutable and safe for concurrent use. A [Scope] evaluates programs for one message at a time. It
// reads only the parts that they touch, and indexes a JSON payload once, without decoding it.
//
// # Cost
//
// Expressions and payloads may both be hostile, so all programs evaluated for one message share [CostLimit]. The
// library's own cost tracking is not used: it charges a call after it has run, which is too late for one that
// allocates gigabytes, it charges a constant for calls on dynamic values such as JSON, and it allocates on every
// evaluation. Here every call is charged for the size of its arguments before it runs.
//
// The build tag slim leaves the library out. Compiling then fails with [ErrOmitted].
package expression
