package natsclient

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/core/session"
)

// publishError is the error with which a stream answers a rejection on ingest. JetStream clients ignore the status of
// a publish response, and read only its body.
const publishError = `{"error":{"code":503,"err_code":10077,"description":%s}}`

// Rejected answers a rejected request with status 403, if the client waits for a reply and takes headers. The body
// does not depend on a stream being known here: one may be behind an import, another server or a later transform.
func (c *codec) Rejected(subject, reply []byte, err *session.Error) (handled bool) {
	sub := c.conn.Publisher().FindReplySubscription(reply)
	if sub == nil || !c.conn.Target().Headers() {
		return false
	}
	payload := header.AppendStatus(nil, "403 "+err.Detail)
	headerSize := len(payload)
	if !asksForStoredMessages(subject) {
		description, _ := json.Marshal(err.Detail) // a string always encodes
		payload = fmt.Appendf(payload, publishError, description)
	}
	prefix := protocol.AppendPrefix(nil, reply, sub.Key())
	c.conn.Reply(string(protocol.AppendMessage(nil, prefix, nil, headerSize, payload, true)))
	c.Accepted()
	return true
}

// asksForStoredMessages reports whether subject is that of a pull or a direct get, under any API prefix. Clients take
// every response to those that has a body for a stored message.
func asksForStoredMessages(subject []byte) bool {
	return bytes.Contains(subject, []byte(".CONSUMER.MSG.NEXT.")) || bytes.Contains(subject, []byte(".DIRECT.GET."))
}
