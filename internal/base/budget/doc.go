// Package budget accounts for the memory and CPU time that the server spends on behalf of an account: its transforms,
// consumer filters, held keys and compilations.
//
// Memory is reserved before it is allocated, so a request past the limit is refused before it costs anything. CPU time
// is known only afterwards. An account may therefore run ahead of its share for a moment, and its next work waits until
// that debt is paid. Work that many goroutines could start at once also takes a [Turn], and gives it up to [Pause].
//
// The [Server] divides the memory of the whole server. Its queues and caches keep their own limits, and obey a [Pool]
// only when that is used up. So a large server behaves as if there were none, and a small one slows only the streams
// that hold the most. The heap belongs to the process, so the program reports its size; an embedded server never
// shrinks its parts.
//
// Accounts without a configured limit share [Server.AccountsCapacity], which follows the free memory. In a shortage the
// server reclaims [Idle] objects, a [WorkingSet] or a compilation waits for others, and watermarks refuse new work
// before admitted work. Under a configured limit only a working set reclaims, and only in its account: anything else
// would keep the memory, and the reclaimed instance could not start again.
//
// A nil [Table] or [Account] has no limits, and counts nothing.
package budget
