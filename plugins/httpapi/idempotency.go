package httpapi

import (
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
)

// idempotencyKey is the standard header for a request's ID. Its value is a quoted string, but many send it bare.
const idempotencyKey = "Idempotency-Key"

var (
	quotedString = regexp.MustCompile(`^"([^"\\]|\\["\\])*"$`)
	unescaper    = strings.NewReplacer(`\"`, `"`, `\\`, `\`)
)

// idScope returns the start of the message IDs of a login's user. A stream compares the IDs of all its publishers, also
// of those in other accounts. The scope is a hash, because the stream's readers see it.
func (c *client) idScope() string {
	const length = 12 // bytes
	grant := c.grant()
	sum := sha256.Sum256([]byte(grant.Account + "\x00" + grant.User))
	return base64.RawURLEncoding.EncodeToString(sum[:length]) + " "
}

// applyMessageID gives a message the request's ID, if it has one, behind the user's scope and a prefix. An ID that the
// message already has must be the same, and stays as it is.
func (c *call) applyMessageID(from *client, message nats.Header, prefix string) error {
	id, sent, err := c.settings.messageID(c.r.Header)
	if err != nil || id == "" {
		return err
	}
	own := message[nats.MsgIdHdr]
	if own == nil {
		message.Set(nats.MsgIdHdr, from.idScope()+prefix+id)
		return nil
	}
	if slices.Contains(own, sent) {
		id = sent
	}
	return checkSingle("header", nats.MsgIdHdr, append([]string{id}, own...))
}

// messageID returns the ID that a request gives its message, or "", and the value of the header that has it.
func (s *settings) messageID(h http.Header) (id, sent string, _ error) {
	for _, name := range s.idempotencyHeaders {
		ids := slices.Clone(h.Values(name))
		if strings.EqualFold(name, idempotencyKey) {
			for i, value := range ids {
				ids[i] = unquoteKey(value)
			}
		}
		if err := checkSingle("header", name, ids); err != nil {
			return "", "", err
		}
		if len(ids) > 0 && ids[0] != "" {
			return ids[0], h.Get(name), nil
		}
	}
	return "", "", nil
}

// unquoteKey returns the content of a quoted string as in RFC 8941, and any other value as it is. Content that begins
// or ends with white space keeps its quotes: a message's header would lose the space, and so equal another key.
func unquoteKey(value string) string {
	if !quotedString.MatchString(value) {
		return value
	}
	content := unescaper.Replace(value[1 : len(value)-1])
	if content != strings.Trim(content, " \t") {
		return value
	}
	return content
}
