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
//
// # Parts
//
// The parts of the server's memory are upper limits, so they add up to more than the whole:
//
//	inboxes of services        3/16; publishers wait for those above an equal share
//	messages for a leader      1/4; a stream takes half of what the others leave, and an account two thirds
//	queues of routes           1/64
//	queues to hubs             1/8
//	queues of slow clients     1/2, at least max_pending
//	open atomic batches        half of what is free below 13/16; at least 1/4, and 32 MiB
//	bodies of the HTTP API     1/4
//	writes to stores           1/32
//	entries for a follower     1/64 for each other server, sized at the start
//	each kind of cache         1/32: subjects, index pages, new messages, values, Raft entries, and an account's
//	                           retained MQTT messages
//	reading ahead              1/32, at most 64 MiB, for transforms and stores together
//	samples for a rollback     1/32, and 1/16 for new versions; the last quarter is for lists of up to 64 KiB
//	accounts                   what is free below 3/4; at least 1/3; at most 2/5 in leases
//
// While the live heap exceeds three quarters of the memory, the first four parts and those of 1/16 and less shrink
// to a quarter.
//
// # Watermarks
//
// An account is large if it holds more than an eighth of the capacity. The limit of leases has the same four steps.
//
//	all accounts hold     from then on, there is no memory for
//	12/16                 new work of large accounts
//	14/16                 running work of large accounts
//	15/16                 new work of any account
//	16/16                 running work of any account
//
// A sixteenth of the server's memory is divided equally among the accounts, whatever the others hold. One working set
// at a time may exceed the capacity by an eighth of the memory, or by 16 MiB if that is more. Compilations may exceed
// it by another eighth.
package budget
