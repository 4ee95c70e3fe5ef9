// Package admission decides what happens to a publish whose stream has no leader, or is changing it.
//
// The rule is that no message overtakes an earlier one of its publisher on the way to a stream, and that a loss is
// counted. The caller finds the [Facts] and carries out the [Action] that [Decide] returns, so this package has no
// state. After a wait, or an attempt that has failed, the caller updates the facts and asks again.
package admission
