package contract

import (
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/session"
)

// Message is a message in transit, as a codec publishes and encodes it.
type Message = delivery.Message

// Publisher applies a connection's mappings, permissions and transforms, and delivers its messages.
type Publisher = delivery.Publisher

// Observer sees what a [Publisher] makes of one message.
type Observer = delivery.Observer

// Path says how a message reaches a client.
type Path = delivery.Path

// NewMessage returns a message without a header or a reply subject, in memory of its own.
func NewMessage(account string, subject, body []byte) Message {
	return delivery.BuildMessage(nil, account, subject, nil, nil, body)
}

// Subscribe gives a connection a subscription of the server's own, which has no key. It passes no permission check and
// counts towards no limit, and the caller must end it.
func Subscribe(c *session.Conn, subject string) (unsubscribe func(), err error) {
	config := delivery.SubscriptionConfig{Subject: subject}
	sub := delivery.NewSubscription(c.Target(), c.Publisher().Source().Account(), config)
	if err := sub.Insert(); err != nil {
		return nil, err
	}
	return sub.Remove, nil
}
