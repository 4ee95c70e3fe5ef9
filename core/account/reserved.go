package account

import "github.com/trellismq/trellis/core/subject"

// Names that are reserved for the broker. The checks apply to clients, regardless of permissions, and to the subject
// after mapping (client protocol, reserved names).
const (
	gatewayReply    = "_GR_."
	oldGatewayReply = "$GR."
	serviceReply    = "_R_."
	streamAck       = "$JS.ACK."
	consensus       = "$NRG."
	systemQueue     = "_sys_"
)

// Publisher describes a connection for the checks of reserved names.
type Publisher struct {
	// Client is true for connections of clients, the only ones restricted.
	Client bool
	// System is true in the system account.
	System bool
}

// MayPublish reports whether the publisher may publish to name.
func (p Publisher) MayPublish(name []byte) bool {
	if !p.Client || len(name) == 0 || name[0] != '_' && name[0] != '$' {
		return true
	}
	if isGatewayReply(name) {
		return false
	}
	return p.System || !hasPrefix(name, consensus)
}

// MayReply reports whether the publisher may use name as a reply subject.
func (p Publisher) MayReply(name []byte) bool {
	if !p.Client || len(name) == 0 || name[0] != '_' && name[0] != '$' {
		return true
	}
	return !isGatewayReply(name) && !hasPrefix(name, serviceReply) && !extends(name, streamAck)
}

// MayQueue reports whether a client may subscribe in the queue group.
func MayQueue(queue string) bool { return queue != systemQueue }

func isGatewayReply(name []byte) bool {
	return extends(name, gatewayReply) || extends(name, oldGatewayReply)
}

func hasPrefix(name []byte, prefix string) bool {
	return len(name) >= len(prefix) && subject.View(name[:len(prefix)]) == prefix
}

// extends reports whether name is prefix and at least one more byte.
func extends(name []byte, prefix string) bool {
	return len(name) > len(prefix) && hasPrefix(name, prefix)
}
