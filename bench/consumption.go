package main

import (
	"context"
	"math"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// A consumption is the task of a receiver from a stream: by a consumer of its
// own, which begins again at the front after the last message, or by a shared
// one.
type consumption struct {
	stream   string
	way      way
	inbox    string // for the messages. A client library may choose its own.
	messages int    // that a consumer of its own delivers
	last     bool   // only the last message of each subject
	shared   string // name of a pull consumer that there is, whose messages never end
	refill   string // where each message is published again once it was taken; or empty

	size   int       // of the payloads; may be 0 if they are small
	stamps *recorder // for the age of stamped messages, or nil; only with raw sockets
}

// ahead returns how many messages the receiver asks for in advance.
func (c consumption) ahead() int { return messagesAhead(c.size, pulled) }

// A way is how messages get from a stream to a receiver. All but ordered
// acknowledge each message.
type way int

const (
	fetch   way = iota // a batch is asked for when the one before has arrived
	ongoing            // more is asked for while messages still arrive
	push               // the server sends on its own account
	ordered            // the same without acknowledgements, with flow control
)

// length returns how many messages there are until the consumption begins again.
func (c consumption) length() int {
	if c.shared != "" {
		return math.MaxInt
	}
	return c.messages
}

func (c consumption) policy() jetstream.DeliverPolicy {
	if c.last {
		return jetstream.DeliverLastPerSubjectPolicy
	}
	return jetstream.DeliverAllPolicy
}

// makeConsumer makes a consumer that begins at the front of the stream; end
// removes it.
func (c consumption) makeConsumer(js jetstream.JetStream) (name string, end func() error, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), replyWithin)
	defer cancel()
	config := jetstream.ConsumerConfig{DeliverPolicy: c.policy(), AckPolicy: jetstream.AckExplicitPolicy, InactiveThreshold: time.Minute}
	if c.last {
		config.FilterSubject = ">"
	}
	if c.way == ordered {
		config.AckPolicy, config.MaxDeliver, config.MemoryStorage = jetstream.AckNonePolicy, 1, true
		config.FlowControl, config.IdleHeartbeat = true, 5*time.Second
	}
	var info *jetstream.ConsumerInfo
	if c.way == push || c.way == ordered {
		config.DeliverSubject = c.inbox
		consumer, err := js.CreatePushConsumer(ctx, c.stream, config)
		if err != nil {
			return "", nil, err
		}
		info = consumer.CachedInfo()
	} else {
		consumer, err := js.CreateConsumer(ctx, c.stream, config)
		if err != nil {
			return "", nil, err
		}
		info = consumer.CachedInfo()
	}
	return info.Name, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), replyWithin)
		defer cancel()
		return js.DeleteConsumer(ctx, c.stream, info.Name)
	}, nil
}
