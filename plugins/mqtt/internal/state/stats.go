package state

// MessageCounter counts the messages of a stream by account, except those that match one of the filters.
type MessageCounter func(stream string, except ...string) map[string]uint64

// CountSessions returns the number of stored sessions by account. Their stream also lists the members of shared
// subscriptions and the pages of filters, with or without a domain in the subject.
func CountSessions(count MessageCounter) map[string]uint64 {
	return count(sessionStream, sessionPrefix+"share.*.*", sessionPrefix+"*.share.*.*",
		sessionPrefix+"page.*.*", sessionPrefix+"*.page.*.*")
}

// CountRetained returns the number of retained messages by account. A cleared one counts for up to tombstoneAge.
func CountRetained(count MessageCounter) map[string]uint64 { return count(retainedStream) }
