package account

import "github.com/trellismq/trellis/internal/base/reserved"

// systemQueue is the queue group that is reserved for the broker.
const systemQueue = "_sys_"

// Publisher describes a connection for the checks of reserved names. They apply regardless of permissions, and to the
// subject after mapping.
type Publisher struct {
	// Client is true for connections of clients, the only ones restricted.
	Client bool
	// System is true in the system account.
	System bool
}

// MayPublish reports whether the publisher may publish to name.
func (p Publisher) MayPublish(name []byte) bool {
	if !p.Client {
		return true
	}
	needsSystem := !p.System && reserved.SystemOnly.Covers(name)
	return !needsSystem && !reserved.NoPublish.Covers(name)
}

// MayReply reports whether the publisher may use name as a reply subject.
func (p Publisher) MayReply(name []byte) bool {
	return !p.Client || !reserved.NoReply.Covers(name)
}

// MayQueue reports whether a client may subscribe in the queue group.
func MayQueue(queue string) bool { return queue != systemQueue }
