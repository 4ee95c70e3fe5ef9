// Package fastpath names the server's fast paths, and lets tests and benchmarks turn them off.
//
// A fast path is a shortcut that gives the same result as more general code beside it. The environment variable
// TRELLIS_DISABLE_FAST_PATHS holds a comma-separated list of names, or "all". It is read once, when the process
// starts. Package test/process/fastpaths sends the same random traffic to a server with every path and to one with
// none, and compares the results. README.md has the measured gains. A path that saves less than 5 % is
// removed.
//
//	name                     condition                                 fallback
//	raw-sockets              TCP on Linux                              net.Conn, and no shared poller
//	shared-poller            reads of at most 4 KiB                    a goroutine per connection
//	unregister-busy          64 polls with 4 or more events            Go's poller also watches
//	sole-connection          alone in 64 polls, 2 ms apart at most     the shared poller
//	write-coalescing         up to 2 KiB for a shared receiver         a write per publisher
//	parallel-writes          a service writes to 6 or more             one goroutine writes
//	producer-pause           over 256 KiB queued for a reader          the queue grows
//	canonical-pub            PUB with single spaces and CRLF           the general parser
//	match-cache              the publisher repeats a subject           a trie lookup per message
//	direct-delivery          one subscriber or group, no filter        a check per receiver
//	tail-reuse               the publisher's line is canonical         sizes are formatted again
//	fanout-runs              consecutive messages, many subscribers    framing per subscriber
//	buffer-handover          over 64 KiB for a service                 a copy into its inbox
//	inline-rewrite           a transform only renames, by subject      the ingress queue
//	run-to-completion        16 KiB or one message for a stream        a goroutine for each step
//	inline-direct-get        last message of a literal subject         the service's goroutine
//	literal-last-lookup      the same                                  a compiled filter
//	value-cache              the value was read recently               a read from the store
//	tail-cache               a consumer is caught up                   a read from the store
//	read-ahead               a range follows one; SQL or a process     a read from the driver
//	leader-lease             a refusal within 2 ms of a round          a round to a majority
//	write-once               256 KiB of large records at once          journal, then segment
//	journal-write-through    32 one-page commits, ext4 or XFS          a buffered write
//	drop-unread              a small log is truncated unread           its pages stay cached
//	memory-regions           a memory stream of many pages             pages from the Go heap
//	sqlite-wal-prefill       SQLite syncs every commit                 the log grows
//	sql-array-insert         PostgreSQL                                multi-row VALUES
//	usual-rmsg               RMSG or LMSG, no queues or headers        the general parser
//	stan-deliver-from-batch  a subscription is caught up               a read of the store
//
// A stream stops running to completion for a second if it has held up its senders for over 10 ms twice in 100 turns.
// An inline get reads no store that may be on another machine, or whose last two reads took a millisecond each.
package fastpath
