// Package exchange resolves the exports and imports between accounts.
//
// [Resolve] checks the imports of all accounts against the exports of the others. It refuses those that are not
// authorized, form a cycle or cannot be rewritten, and compiles the rest into [Imports]. A [Stream] brings messages of
// another account to local subjects, and a [Service] forwards requests from local subjects to another account.
// core/broker moves the messages.
package exchange
