package jetstream

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// feed is a consumer of the origin that a copier takes messages from, from the request for it on.
type feed struct {
	number    uint32 // in the tags of its subscriptions, so that what comes late for an earlier one is known
	deliver   string // where messages come
	reply     string // where the API answers
	answers   chan apiAnswer
	chain     engine.Chain // no copy is stored behind one that was refused
	over      atomic.Bool  // nothing more of it is taken or confirmed
	refused   bool         // a copy was refused; only the goroutine that settles has it
	identity  string       // of the origin, which changes if it is made again; empty if it does not tell
	broken    chan error   // has room for one
	name      string       // of the consumer, when it is made
	delivered uint64       // deliveries that came, and last the sequence of the last one; only the service's goroutine has them
	last      uint64
}

// apiAnswer is an answer of the API with its header block.
type apiAnswer struct{ header, body []byte }

// What comes to a copier is told apart by the lowest bit of the tag.
const (
	tagCopy   uint32 = iota // messages of the consumer
	tagAnswer               // of the API

	feedBits = 1
)

func (c *copier) newFeed() *feed {
	number := uint32(1)
	if before := c.feed.Load(); before != nil {
		number = before.number + 1
	}
	letter := "S."
	if c.mirror {
		letter = "M."
	}
	prefix := "$JS."
	if e := c.origin.External; e != nil && e.DeliverPrefix != "" {
		prefix = e.DeliverPrefix + "."
	}
	f := &feed{
		number: number, deliver: prefix + letter + randomName(), reply: "$JSC.R." + randomName(),
		answers: make(chan apiAnswer, 1), broken: make(chan error, 1),
	}
	if d := c.origin.Consumer; d != nil {
		f.deliver = d.DeliverSubject
	}
	return f
}

// open has the origin send what comes after a sequence. It sends nothing before somebody listens, so everything is known
// about the feed when the first message comes.
func (c *copier) open(ctx context.Context, f *feed, after uint64) error {
	c.feed.Store(f)
	if err := c.service.SubscribeTagged(f.tag(tagAnswer), c.stream.account, f.reply, ""); err != nil {
		return err
	}
	if err := c.ask(ctx, f, after); err != nil {
		return err
	}
	return c.service.SubscribeTagged(f.tag(tagCopy), c.stream.account, f.deliver, "")
}

// forget ends a feed. Its consumer, if it was made for this, would go by itself, but later.
func (c *copier) forget(f *feed) {
	f.over.Store(true)
	c.service.Unsubscribe(c.stream.account, f.deliver, "")
	c.service.Unsubscribe(c.stream.account, f.reply, "")
	if f.name != "" && c.origin.Consumer == nil && !c.kept.Load() {
		c.say(broker.Outgoing{Subject: c.apiSubject("CONSUMER.DELETE." + c.origin.Name + "." + f.name)})
	}
}

func (f *feed) tag(what uint32) uint32 { return f.number<<feedBits | what }

func (f *feed) fail(err error) {
	f.over.Store(true)
	select {
	case f.broken <- err:
	default:
	}
}

func (c *copier) say(m broker.Outgoing) bool {
	batch := []broker.Outgoing{m}
	return c.service.Send(c.stream.account, batch) == nil && batch[0].Reached
}

// apiSubject is where the origin's API takes a request.
func (c *copier) apiSubject(name string) []byte {
	if e := c.origin.External; e != nil && e.APIPrefix != "" {
		return []byte(e.APIPrefix + "." + name)
	}
	return []byte(apiPrefix + name)
}

// ask has a consumer made that begins after a sequence, or where the configuration says if that is 0.
func (c *copier) ask(ctx context.Context, f *feed, after uint64) error {
	subject, body := c.request(f, after)
	kept := c.kept.Swap(c.origin.Consumer == nil) // until the answer says otherwise
	if !c.say(broker.Outgoing{Subject: c.apiSubject(subject), Reply: []byte(f.reply), Header: c.progress.introduction(), Body: body}) {
		c.kept.Store(kept)
		return api.ErrStreamNotFound // nobody answers for it
	}
	came, err := c.awaitAnswer(ctx, f, answerCopy)
	if err != nil && context.Cause(ctx) == errRemoved { // the request to delete the consumer must not overtake this one
		came, err = c.awaitAnswer(context.WithoutCancel(ctx), f, answerRemoved)
	}
	if err != nil {
		return err
	}
	var answer api.ConsumerResponse
	if err := json.Unmarshal(came.body, &answer); err != nil {
		return fmt.Errorf("answer of the origin: %w", err)
	}
	if answer.Error != nil {
		c.kept.Store(kept)
		if errors.Is(answer.Error, api.ErrConsumerStreamIdentityMismatch) {
			c.progress.found(0) // it was made anew
		}
		return answer.Error
	}
	if answer.ConsumerInfo == nil {
		return errors.New("the origin tells of no consumer")
	}
	f.name = answer.ConsumerInfo.Name
	c.kept.Store(c.origin.Consumer == nil && answer.ConsumerInfo.Config.Durable != "")
	if identity, ok := headerValue(came.header, headerIdentity); ok {
		f.identity = string(identity)
		c.progress.identify(f.identity)
	}
	if c.mirror && !c.stream.configuration().Sealed { // nothing up to the consumer's position will come
		if err := c.stream.engine.Skip(ctx, answer.ConsumerInfo.Delivered.Stream); err != nil {
			return err
		}
	}
	c.lag.Store(answer.ConsumerInfo.NumPending)
	if answer.ConsumerInfo.NumPending == 0 { // a message that was refused has left the origin
		c.refusal.Store(nil)
	}
	c.heard.Store(c.stream.now())
	return nil
}

// awaitAnswer waits for the origin's answer to the request for a feed.
func (c *copier) awaitAnswer(ctx context.Context, f *feed, timeout time.Duration) (apiAnswer, error) {
	fired, release := c.stream.js.Clock.After(timeout)
	defer release()
	select {
	case came := <-f.answers:
		return came, nil
	case <-fired:
		return apiAnswer{}, errors.New("the origin does not answer")
	case <-ctx.Done():
		return apiAnswer{}, ctx.Err()
	}
}

// request makes the request for a consumer: a new one, or another position for the one that the configuration names.
func (c *copier) request(f *feed, after uint64) (subject string, body []byte) {
	o := c.origin
	if o.Consumer != nil {
		var reset api.ConsumerResetRequest
		if after > 0 {
			reset.Sequence = after + 1
		}
		return "CONSUMER.RESET." + o.Name + "." + o.Consumer.Name, encoded(&reset)
	}
	config := api.ConsumerConfig{
		Name: c.consumerName(), DeliverSubject: f.deliver, DeliverPolicy: api.DeliverAll, AckPolicy: api.AckNone, AckWait: 22 * time.Hour, MaxDeliver: 1,
		FlowControl: true, IdleHeartbeat: copyHeartbeat, InactiveThreshold: 10 * time.Second, Direct: true, Sourcing: true,
		Metadata: c.consumerMetadata(),
	}
	switch {
	case after > 0:
		config.DeliverPolicy, config.StartSequence = api.DeliverByStartSequence, after+1
	case o.StartSeq > 0:
		config.DeliverPolicy, config.StartSequence = api.DeliverByStartSequence, o.StartSeq
	case o.StartTime != nil:
		config.DeliverPolicy, config.StartTime = api.DeliverByStartTime, o.StartTime
	}
	subject = "CONSUMER.CREATE." + o.Name
	if filters := c.filters(); len(filters) == 1 {
		subject += "." + config.Name + "." + filters[0] // an export may allow this filter only
		config.FilterSubject = filters[0]
	} else {
		config.FilterSubjects = filters
	}
	return subject, encoded(&api.ConsumerCreateRequest{Stream: o.Name, Config: config})
}

// consumerMetadata tells the origin's operators which stream a consumer copies to.
func (c *copier) consumerMetadata() map[string]string {
	prefix := "_nats.src."
	if c.mirror {
		prefix = "_nats.mirror."
	}
	metadata := map[string]string{prefix + "stream": c.stream.name, prefix + "acc": c.stream.account}
	if domain := c.stream.js.Domain; domain != "" {
		metadata[prefix+"domain"] = domain
	}
	return metadata
}

// filters are the subjects of the origin that are copied; none: all.
func (c *copier) filters() (filters []string) {
	if c.origin.FilterSubject != "" {
		return []string{c.origin.FilterSubject}
	}
	for _, t := range c.origin.Transforms {
		filters = append(filters, t.From())
	}
	if len(filters) == 1 && filters[0] == ">" {
		return nil
	}
	return filters
}

// encoded writes plain values, which always can be.
func encoded(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("jetstream: a request cannot be encoded: %v", err))
	}
	return text
}

// sourceLabel is what the header of copies says of where they are from: the name, with hashes of how it is reached.
func sourceLabel(o *api.StreamSource) string {
	var label strings.Builder
	label.WriteString(o.Name)
	if o.External != nil && o.External.APIPrefix != "" {
		label.WriteString(":" + shortHash(o.External.APIPrefix))
	}
	if o.Consumer != nil {
		label.WriteString(":C=" + shortHash(o.Consumer.Name))
	}
	return label.String()
}
