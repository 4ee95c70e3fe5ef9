package paths

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// StreamingClient is a connection to NATS Streaming.
type StreamingClient interface {
	// Publish returns when the server has read the message. It does not wait for a response.
	Publish(channel, payload string)
	Subscribe(channel string, handle func(payload string)) error
}

// StreamingDialer returns a client that ends with the test, or nil if no streaming server responds.
type StreamingDialer func(testing.TB, *nats.Conn) StreamingClient

// bridgedRows are the paths whose channels are bridged to streams.
var bridgedRows = []string{"Streaming bridge in", "Streaming bridge to NATS", "Streaming bridge out"}

// bridges returns a bridge for each channel of the bridged rows.
func bridges() string {
	var entries []string
	for _, row := range bridgedRows {
		for _, r := range rules {
			for _, name := range r.names() {
				c := cell{id: cellID(row, r)}
				entries = append(entries, fmt.Sprintf("%q: %q", c.subject(name), c.id+"-"+name))
			}
		}
	}
	return strings.Join(entries, "\n")
}

// CheckStreaming checks the rows of NATS Streaming, in parallel subtests.
func CheckStreaming(t *testing.T, dial StreamingDialer) {
	s := testcluster.Start(t, testcluster.Options{}).Reserve()
	s.Settings = testcluster.Settings{Standalone: true, Config: homeConfig() + fmt.Sprintf(`
		jetstream {}
		streaming { user: stan, store_limits { max_bytes: 1MB }, bridge { %s } }`, bridges())}
	startWithStamp(s)
	home := at(s)
	publish, subscribe := dial.publisher(home), dial.subscriber(home)
	overNATS := natsPublisher(home.dial)
	overBridge := func(c cell, user, name, payload string) {
		if user == limited { // the streaming user is the limited one here
			user = owner
		}
		publish(c, user, name, payload)
	}
	channel := crossing("a channel is not a subject, and cannot be imported")
	fromChannel := all(outbound, channel,
		exemptions{permission: "one subject subscribes to all channels, so it is allowed or denied as a whole"})
	checkTable(t, map[string]path{
		"Streaming channel in":     {send: publish, receive: subscribe, exempt: channel},
		"Streaming bridge in":      {send: overBridge, receive: subscribe, exempt: channel},
		"Streaming bridge to NATS": {send: overBridge, receive: natsSubscriber(home.url), stream: subscribe},
		"Streaming channel out":    {send: publish, receive: subscribe, out: true, exempt: fromChannel},
		"Streaming bridge out":     {send: overNATS, receive: subscribe, out: true, exempt: fromChannel},
	})
}

func (dial StreamingDialer) publisher(p place) sender {
	return func(c cell, user, name, payload string) {
		if sc := dial(c, connect(c, p.url(user), user)); sc != nil {
			sc.Publish(c.subject(name), payload)
		}
	}
}

func (dial StreamingDialer) subscriber(p place) receiver {
	return func(c cell, user string, names ...string) func() string {
		sc, received := dial(c, connect(c, p.url(user), user)), make(chan string, 8)
		for _, name := range names {
			poll.Until(c, func() error { // a bridge must create its stream first
				return sc.Subscribe(c.subject(name), func(payload string) { received <- payload })
			})
		}
		return func() string { return natsgo.Await(c.T, "a message", received) }
	}
}
