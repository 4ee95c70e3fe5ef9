// Package rule is the transform driver "rule": the first rule whose CEL condition holds changes, drops or rejects the
// message. See docs/guides/transforms/rules.md.
//
// All expressions of a rule see the original message, so their order does not matter. An expression that fails is a
// failure of the transform and not a condition that is false, so that a malformed message cannot evade a rule that
// rejects.
package rule
