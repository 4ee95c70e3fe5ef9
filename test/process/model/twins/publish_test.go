//go:build integration

package twins

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/histories"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// publishAck is the result of one published message.
type publishAck struct {
	message   histories.Message
	Seq       uint64
	Duplicate bool
	Val       string // of a counter
	Error     *apiError
}

func (a publishAck) isStored() bool { return a.Error == nil && a.Seq != 0 && !a.Duplicate }

func (a publishAck) String() string {
	if a.Error != nil {
		return fmt.Sprintf("%s is refused: %v", idOf(a.message), a.Error)
	}
	return fmt.Sprintf("%s has sequence %d, duplicate %t, value %q", idOf(a.message), a.Seq, a.Duplicate, a.Val)
}

func idOf(m histories.Message) string { return m.Header[histories.IDHeader] }

// resolve replaces the header values that depend on what a stream holds.
func (r *twinRun) resolve(action any) any {
	if d, ok := action.(histories.DeleteMessage); ok {
		d.Index %= max(1, len(r.rested.streams[d.Stream].messages))
		return d
	}
	p, ok := action.(histories.Publish)
	if !ok {
		return action
	}
	s := r.rested.streams[p.Stream]
	for _, m := range p.Messages {
		for name, value := range m.Header {
			switch value {
			case histories.LastSeq:
				value = fmt.Sprint(s.info.State.LastSeq)
			case histories.LastSeqOfSubject:
				value = fmt.Sprint(s.last(func(o *storedMessage) bool { return o.subject == m.Subject }).seq)
			case histories.LastMsgID:
				value = s.last(func(o *storedMessage) bool { return o.seq == s.info.State.LastSeq }).msgID()
			case histories.StoredMsgID:
				value = s.last(func(o *storedMessage) bool { return o.msgID() != "" }).msgID()
			}
			m.Header[name] = value
		}
		maps.DeleteFunc(m.Header, func(_, value string) bool { return value == "" })
	}
	return p
}

func natsMessage(m histories.Message, reply string) *nats.Msg {
	out := &nats.Msg{Subject: m.Subject, Header: nats.Header{}}
	for name, value := range m.Header {
		out.Header.Set(name, value)
	}
	size := min(m.Size, histories.Large-(out.Size()-len(m.Subject)))
	out.Data = []byte(strings.Repeat(idOf(m)+" ", size)[:size])
	out.Reply = reply
	return out
}

func (tw *twin) publish(p histories.Publish) []publishAck {
	inbox := nats.NewInbox()
	replies, err := tw.conn.SubscribeSync(inbox + ".>")
	tw.check(err)
	defer func() { tw.check(replies.Unsubscribe()) }()
	acks := make([]publishAck, len(p.Messages))
	for i, m := range p.Messages {
		acks[i].message = m
	}
	if p.Mode == histories.FastBatch {
		tw.publishFast(acks, inbox, replies)
		return acks
	}
	window := 50
	if p.Mode == histories.OneByOne {
		window = 1
	}
	for start := 0; start < len(acks); start += window {
		end := min(start+window, len(acks))
		for i := start; i < end; i++ {
			tw.check(tw.conn.PublishMsg(natsMessage(acks[i].message, fmt.Sprint(inbox, ".", i))))
		}
		for range end - start {
			m, err := replies.NextMsg(natsgo.Patience)
			tw.check(err)
			i, err := strconv.Atoi(strings.TrimPrefix(m.Subject, inbox+"."))
			tw.check(err)
			if len(m.Data) > 0 { // otherwise it is staged
				tw.check(json.Unmarshal(m.Data, &acks[i]))
			}
		}
	}
	if last := acks[len(acks)-1]; p.Mode == histories.AtomicBatch && last.isStored() {
		numberBackwards(acks, last.Seq)
	}
	return acks
}

// numberBackwards gives a sequence to each message of a batch that was not refused.
func numberBackwards(acks []publishAck, last uint64) {
	for i := range slices.Backward(acks) {
		if acks[i].Error == nil {
			acks[i].Seq = last
			last--
		}
	}
}

// publishFast sends a batch that goes on after a refusal.
func (tw *twin) publishFast(acks []publishAck, inbox string, replies *nats.Subscription) {
	const opStart, opAppend, opCommit = 0, 1, 2
	var reply string
	for i, a := range acks {
		op := opAppend
		if i == 0 {
			op = opStart
		} else if i == len(acks)-1 {
			op = opCommit
		}
		reply = fmt.Sprintf("%s.%s.100.ok.%d.%d.$FI", inbox, idOf(acks[0].message), i+1, op)
		tw.check(tw.conn.PublishMsg(natsMessage(a.message, reply)))
	}
	for {
		m, err := replies.NextMsg(natsgo.Patience)
		tw.check(err)
		var response struct {
			Type  string
			Seq   uint64 // in the batch if there is a type, and otherwise in the stream
			Error *apiError
		}
		tw.check(json.Unmarshal(m.Data, &response))
		switch {
		case response.Type == "err":
			acks[response.Seq-1].Error = response.Error
		case response.Type != "" || m.Subject != reply:
		case response.Error != nil:
			acks[len(acks)-1].Error = response.Error
			return
		default:
			numberBackwards(acks, response.Seq)
			return
		}
	}
}

// startTraffic returns when some of the messages are published. Its result waits for the others. p may be nil.
func (tw *twin) startTraffic(p *histories.Publish) (await func() []publishAck) {
	if p == nil {
		return func() []publishAck { return nil }
	}
	var acks []publishAck
	flowing, done := make(chan struct{}), make(chan error, 1)
	go func() {
		var err error
		for i, m := range p.Messages {
			if i == len(p.Messages)/6 {
				close(flowing)
			}
			ack := publishAck{message: m}
			if err == nil {
				err = tw.publishUntilAnswered(&ack)
			}
			acks = append(acks, ack)
			if tw.temper == disturbed {
				time.Sleep(time.Millisecond) // spreads the messages over the disturbance
			}
		}
		done <- err
	}()
	<-flowing
	return func() []publishAck {
		tw.check(<-done)
		return acks
	}
}

// publishUntilAnswered repeats a message as an application does. Which attempt has stored it does not matter.
func (tw *twin) publishUntilAnswered(ack *publishAck) (err error) {
	for deadline := time.Now().Add(natsgo.Patience); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		var m *nats.Msg
		if m, err = tw.conn.RequestMsg(natsMessage(ack.message, ""), 500*time.Millisecond); err == nil {
			ack.Error = nil
			err = json.Unmarshal(m.Data, ack)
			if ack.Error.isOfOutage() {
				continue
			}
			ack.Duplicate = false
			ack.Val = "" // the response to a duplicate has none
			return err
		}
	}
	return fmt.Errorf("%s got no response: %w", idOf(ack.message), err)
}
