package plugintest

import (
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/transform"
)

// message is a message in a file of test cases.
type message struct {
	Subject string `json:"subject"`
	Reply   string `json:"reply"`
	Header  string `json:"header"`
	Payload string `json:"payload"`
}

func (m *message) bytes() transform.Message {
	part := func(text string) []byte {
		if text == "" {
			return nil
		}
		return []byte(text)
	}
	return transform.Message{
		Subject: part(m.Subject), Reply: part(m.Reply), Header: part(m.Header), Payload: part(m.Payload),
	}
}

// transformCase is a test case of a transform: a message and its expected result. If no result is given, the message
// must stay unchanged.
type transformCase struct {
	Name       string              `json:"name"`
	Account    string              `json:"account"`
	Connection auth.ConnectionType `json:"connection"`
	Subscriber string              `json:"subscriber"`
	Publisher  *transform.Identity `json:"publisher"`
	Message    message             `json:"message"`

	Becomes  []message `json:"becomes"`
	Dropped  bool      `json:"dropped"`
	Rejected string    `json:"rejected"` // the reason
	Fails    bool      `json:"fails"`

	Published []publication `json:"published"`
}

// publication is a message that a transform publishes, in a file of test cases.
type publication struct {
	Subject string `json:"subject"`
	Header  string `json:"header"`
	Payload string `json:"payload"`
	QoS     uint8  `json:"qos"`
	Retain  bool   `json:"retain"`
}

func (c *transformCase) toCase() transformtest.Case {
	converted := transformtest.Case{
		Name: c.Name, Account: c.Account, Connection: c.Connection, Subscriber: c.Subscriber,
		Publisher: c.Publisher, Message: c.Message.bytes(), Fails: c.Fails,
	}
	want := transformtest.Want{Verdict: transform.Unchanged}
	switch {
	case len(c.Becomes) > 0:
		want.Verdict = transform.Replaced
		for i := range c.Becomes {
			want.Messages = append(want.Messages, c.Becomes[i].bytes())
		}
	case c.Dropped:
		want.Verdict = transform.Dropped
	case c.Rejected != "":
		want.Verdict = transform.Rejected
		want.Reason = c.Rejected
	}
	for _, p := range c.Published {
		want.Publications = append(want.Publications, transform.Publication{
			Subject: []byte(p.Subject), Header: []byte(p.Header), Payload: []byte(p.Payload),
			QoS: p.QoS, Retain: p.Retain,
		})
	}
	converted.Want = []transformtest.Want{want}
	return converted
}
