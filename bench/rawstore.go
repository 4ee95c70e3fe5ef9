package main

import (
	"bytes"
	"errors"
	"fmt"
	"math"

	"github.com/nats-io/nats.go/jetstream"
)

func (rawSockets) store(addr address, d deposit) (agent, error) {
	a, err := listen(addr, subscription{subjects: []string{d.inbox}, sid: 1})
	if err != nil {
		return nil, fmt.Errorf("raw publisher to streams: %w", err)
	}
	return a.spawn(func() error { return a.storeMany(d, math.MaxInt64) }), nil
}

// storeMany publishes over and over until enough messages are acknowledged.
func (a *rawAgent) storeMany(d deposit, enough int64) error {
	// Half of what may wait goes out at once, so that the server has the other half.
	prepared := blocks(d.publication, d.inbox, max(1, d.ahead/2))
	buf := make([]byte, readSize)
	for sent, lines, next := int64(0), int64(0), 0; lines/2 < enough; {
		if b := prepared[next%len(prepared)]; sent < enough && sent+b.frames <= lines/2+d.ahead {
			if err := a.conn.write(b.bytes); err != nil {
				return err
			}
			sent += b.frames
			next++
			continue
		}
		n, err := a.conn.read(buf)
		if err != nil {
			return err
		}
		if err := checkAcks(buf[:n]); err != nil {
			return err
		}
		// An acknowledgement is two lines; a rare PING in between is half of one.
		lines += int64(bytes.Count(buf[:n], []byte("\n")))
		a.n.Store(lines / 2)
	}
	return nil
}

// checkAcks looks for a refusal in the first of the acknowledgements.
func checkAcks(got []byte) error {
	first := got[:min(len(got), 512)]
	for _, refusal := range []string{`"error"`, "NATS/1.0 503", "-ERR"} {
		if bytes.Contains(first, []byte(refusal)) {
			return fmt.Errorf("%w: %q", errRefused, first)
		}
	}
	return nil
}

func (rawSockets) consume(addr address, c consumption) (agent, error) {
	js, hangUp, err := dialStreams(addr)
	if err != nil {
		return nil, err
	}
	a, err := listen(addr, subscription{subjects: []string{c.inbox}, sid: 1})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("raw receiver from a stream: %w", err), hangUp())
	}
	return a.spawn(func() error {
		err := a.take(js, c)
		return errors.Join(err, hangUp())
	}), nil
}

// take receives all of the stream's messages, over and over.
func (a *rawAgent) take(js jetstream.JetStream, c consumption) error {
	t := taking{consumption: c, agent: a, frames: newFrameReader(a.conn)}
	t.frames.buf = make([]byte, readSize+2*c.size)
	t.frames.beforeRead = t.answer
	for {
		end, err := t.begin(js)
		if err != nil {
			return err
		}
		for range c.length() {
			if err := t.next(); err != nil {
				return err
			}
		}
		if err := end(); err != nil {
			return err
		}
	}
}

// A taking is a raw agent's part in the conversation with a consumer.
type taking struct {
	consumption
	agent  *rawAgent
	frames *frameReader
	out    []byte // goes out before the next read
	pull   []byte // asks for another batch; nil when the server sends by itself
	batch  int    // messages that it asks for
	got    int    // messages since the last question
}

// pulled is how many messages a receiver asks for ahead.
const pulled = 500

// begin makes a consumer, unless there is one, and asks for the first messages.
func (t *taking) begin(js jetstream.JetStream) (end func() error, err error) {
	name := t.shared
	end = func() error { return nil }
	if name == "" {
		if name, end, err = t.makeConsumer(js); err != nil {
			return nil, err
		}
	}
	t.got, t.out = 0, t.out[:0] // what was left to say was for the consumer before
	switch t.way {
	case push, ordered:
		return end, nil
	case fetch:
		t.batch = t.ahead()
	case ongoing:
		t.batch = t.ahead() / 2
	}
	question := fmt.Appendf(nil, `{"batch":%d,"expires":60000000000}`, t.batch)
	t.pull = appendPub(nil, "$JS.API.CONSUMER.MSG.NEXT."+t.stream+"."+name, t.inbox, question)
	for range t.ahead() / t.batch {
		t.out = append(t.out, t.pull...)
	}
	return end, nil
}

// answer sends what has to be said about the messages of the last read.
func (t *taking) answer() error {
	err := t.agent.conn.write(t.out)
	t.out = t.out[:0]
	return err
}

// next takes one message.
func (t *taking) next() error {
	for {
		f, err := t.frames.next()
		if err != nil {
			return err
		}
		if len(f.payload) == 0 { // a status; one that asks for an answer is flow control
			if len(f.reply) > 0 {
				t.say(f.reply, "")
			}
			continue
		}
		if t.stamps != nil {
			t.stamps.record(sinceStamp(f.payload))
		}
		if t.way != ordered {
			t.say(f.reply, "+ACK")
		}
		if t.refill != "" {
			t.out = appendPub(t.out, t.refill, "", f.payload)
		}
		if t.got++; t.got == t.batch {
			t.out = append(t.out, t.pull...)
			t.got = 0
		}
		t.agent.n.Add(1)
		return nil
	}
}

// say publishes a few bytes to the subject.
func (t *taking) say(subject []byte, text string) {
	t.out = append(append(t.out, "PUB "...), subject...)
	t.out = fmt.Appendf(t.out, " %d\r\n%s\r\n", len(text), text)
}
