// Package budget accounts for the memory and CPU time that the server spends on behalf of an account: its transforms,
// consumer filters, held keys and compilations.
//
// Memory is reserved before it is allocated, so a request past the limit is refused before it costs anything. CPU time
// is known only afterwards. An account may therefore run ahead of its share for a moment, and its next work waits until
// that debt is paid. Work that many goroutines could start at once also takes a [Turn], and gives it up to [Pause].
//
// A nil [Table] or [Account] has no limits, and counts nothing.
package budget
