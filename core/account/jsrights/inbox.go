package jsrights

import "strings"

// InboxPrefix begins the inboxes of the stock clients.
const InboxPrefix = "_INBOX."

const (
	// secretLength is that of the random token in the inboxes of the stock clients. It cannot be guessed. A longer
	// token is more likely the name of a user, such as an nkey, in that user's inbox prefix.
	secretLength = 22
	// shortLength is that of both tokens of the inboxes on which nats.go awaits the results of asynchronous publishes.
	// Its object store cannot write without them.
	shortLength = 6
)

// IsBelowInbox reports whether a subject or a filter begins with [InboxPrefix].
func IsBelowInbox(name string) bool { return strings.HasPrefix(name, InboxPrefix) }

// IsOwnInbox reports whether a subject or a filter is below _INBOX, and has a token that only its author knows before
// any wildcard.
func IsOwnInbox(name string) bool {
	rest, found := strings.CutPrefix(name, InboxPrefix)
	for found {
		var token string
		token, rest, found = strings.Cut(rest, ".")
		switch {
		case token == "*", token == ">":
			return false
		case len(token) == secretLength && isAlphanumeric(token):
			return true
		}
	}
	return false
}

// IsShortFilter reports whether a filter is that of nats.go for asynchronous publishes. The same filter would match the
// inboxes of a client with the prefix "_INBOX.worker", so it may get only the subjects of [IsShortInbox].
func IsShortFilter(filter string) bool {
	rest, found := cutShortPrefix(filter)
	return found && rest == "*"
}

// IsShortInbox reports whether a subject is one on which nats.go awaits the result of an asynchronous publish.
func IsShortInbox(name string) bool {
	rest, found := cutShortPrefix(name)
	return found && len(rest) == shortLength && isAlphanumeric(rest)
}

// IsReplyInbox reports whether a user with rights may have responses sent to a subject without any permission.
func IsReplyInbox(name string) bool {
	return isUsualInbox(name) || IsShortInbox(name) || IsOwnInbox(name)
}

// isUsualInbox is IsOwnInbox for the default prefix. It runs for each request, so it searches for no token.
func isUsualInbox(name string) bool {
	const end = len(InboxPrefix) + secretLength
	return len(name) > end && name[end] == '.' && name[:len(InboxPrefix)] == InboxPrefix &&
		isAlphanumeric(name[len(InboxPrefix):end])
}

func cutShortPrefix(name string) (rest string, found bool) {
	rest, found = strings.CutPrefix(name, InboxPrefix)
	if !found || len(rest) <= shortLength || rest[shortLength] != '.' || !isAlphanumeric(rest[:shortLength]) {
		return "", false
	}
	return rest[shortLength+1:], true
}

func isAlphanumeric(text string) bool {
	for i := range len(text) {
		if !alphanumeric[text[i]] {
			return false
		}
	}
	return true
}

// alphanumeric is a table, because the branches of a comparison are mispredicted for random tokens.
var alphanumeric = func() (table [256]bool) {
	for _, c := range "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz" {
		table[c] = true
	}
	return table
}()
