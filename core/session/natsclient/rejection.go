package natsclient

import (
	"github.com/trellismq/trellis/core/delivery/errorreply"
	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/internal/base/rejection"
)

// Rejected answers a rejected request with status 403, if the client waits for a reply and takes headers.
func (c *codec) Rejected(subject, reply []byte, r rejection.Rejection) (handled bool) {
	sub := c.conn.Publisher().FindReplySubscription(reply)
	if sub == nil || !c.conn.Target().Headers() {
		return false
	}
	payload, headerSize := errorreply.Rejection(subject, r.Error(), r.Kind)
	prefix := protocol.AppendPrefix(nil, reply, sub.Key())
	c.conn.Reply(string(protocol.AppendMessage(nil, prefix, nil, headerSize, payload, true)))
	c.Accepted()
	return true
}
