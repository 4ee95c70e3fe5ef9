package pipeline

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

// Publisher is a transformer that may send the publications in its answers.
type Publisher interface {
	// MayPublish reports whether it has the grant.
	MayPublish() bool
	// Publish copies and queues the publications of one result, and does not block. If too much is queued already, it
	// returns a function that waits a short time for room. Otherwise that is nil.
	Publish(p *Publications) (awaitRoom func())
	// Prepare passes publications that are to be held through the later transforms, if one of those selects any of
	// them. It then replaces Messages, and sets Prepared. It may block.
	Prepare(p *Publications)
}

// Publications are the messages of its own that a transform has returned for one message.
type Publications struct {
	Account string
	// About is that message with all its parts, as it has entered the stage.
	About transform.Message
	Hook  transform.Hooks
	// Verdict is the transform's on that message.
	Verdict transform.Verdict
	// Attempts is the same for all attempts to store a message that this server retries, and otherwise nil.
	Attempts fmt.Stringer
	// Held is set if they were kept for later, and have no About. The grant may have changed since.
	Held bool
	// Prepared is set if they were held after mappings and the later transforms, so that no original was stored.
	Prepared bool
	Messages []transform.Publication
}

// MayPublish reports whether the stage has the grant to publish.
func (s *Stage) MayPublish() bool {
	publisher, ok := s.Transformer.(Publisher)
	return ok && publisher.MayPublish()
}

// MayPublish reports whether any stage has the grant to publish.
func (p *Pipeline) MayPublish() bool { return p.publishes }

// publicationOverhead is the most that the server adds to the header of a publication, beside the transform's name.
const publicationOverhead = header.SetOverhead + len(PublishedByHeader) + len("Nmqtt-Pub:1\r\nNmqtt-Retain:1\r\n")

var errNoPublisher = errors.New("the stage cannot publish")

// TakePublications returns those of result n of an answer, which is about a message. room is how many more messages
// transforms may make of that. If the result exceeds a limit, TakePublications fails it, and returns the reason for the
// log.
func (s *Stage) TakePublications(
	answer *transform.Answer, n int, account string, about transform.Message, room int, maxPayload int64,
) (Publications, error) {
	result := answer.Result(n, 0)
	p := Publications{
		Account: account, About: about, Hook: s.Hook, Verdict: result.Verdict, Messages: result.Publications(),
	}
	if len(p.Messages) == 0 {
		return p, nil
	}
	cause, err := s.checkPublications(&p, &result, room, maxPayload)
	if err != nil {
		Fail(answer, n, cause)
		return Publications{}, err
	}
	if hasInstructions(about.Header) {
		p.Messages = slices.Clone(p.Messages)
		for i := range p.Messages {
			p.Messages[i].Header = withoutInstructionsOf(about.Header, p.Messages[i].Header)
		}
	}
	return p, nil
}

// isInstruction reports whether a header field is about the state of the stream that stores its message.
func isInstruction(name []byte) bool {
	return header.HasPrefix(name, "Nats-Expected-", "Nats-Batch-") || string(name) == "Nats-Rollup"
}

func hasInstructions(block []byte) bool {
	for name := range header.Fields(block) {
		if isInstruction(name) {
			return true
		}
	}
	return false
}

// withoutInstructionsOf removes the instructions that a publication has copied from its original. They would make
// another stream refuse it, or erase earlier messages there.
func withoutInstructionsOf(original, block []byte) []byte {
	if len(block) == 0 {
		return block
	}
	return header.AppendWithout(nil, block, func(name []byte) bool {
		copied, found := header.Lookup(original, string(name))
		return isInstruction(name) && found && bytes.Equal(copied, header.Get(block, string(name)))
	})
}

// checkPublications applies the limits of a split to the publications and the parts of a result together.
func (s *Stage) checkPublications(
	p *Publications, result *transform.Result, room int, maxPayload int64,
) (rejection.Cause, error) {
	switch {
	case !s.MayPublish():
		return Unanswered, errNoPublisher
	case len(p.Messages)+max(result.Messages-1, 0) > room:
		return TooManyParts, fmt.Errorf("a message on %q becomes more than %d", p.About.Subject, MaxOutputs)
	case maxPayload < 0:
		return rejection.Cause{}, nil
	}
	var largest, total int64
	add := func(size int) {
		largest = max(largest, int64(size))
		total += int64(size)
	}
	for n := range result.Messages {
		part := result.Message(n, p.About)
		add(len(part.Header) + len(part.Payload))
	}
	for _, m := range p.Messages {
		add(len(m.Header) + len(m.Payload) + len(s.Name) + publicationOverhead)
	}
	switch {
	case largest > maxPayload:
		return ExcessOutput, fmt.Errorf("a message of %d bytes exceeds the maximum payload", largest)
	case total/transform.MostExpansion > maxPayload:
		return OversizedSplit, errors.New(OversizedSplit.Reason)
	}
	return rejection.Cause{}, nil
}

// Publish is [Publisher.Publish] for what TakePublications has returned.
func (s *Stage) Publish(p *Publications) (awaitRoom func()) {
	if len(p.Messages) == 0 {
		return nil
	}
	return s.Transformer.(Publisher).Publish(p)
}

// publish sends the publications in a stage's answer for some items.
func (r *Run) publish(s *Stage, items []int, answer *transform.Answer) {
	var awaitRoom func()
	for n, index := range items {
		item := &r.items[index]
		in := &r.inputs[item.input]
		about, room := r.chain.presented(s, item), in.maxOutputs-in.outputs
		p, err := s.TakePublications(answer, n, r.chain.Account, about, room, r.owner.MaxPayload())
		if err != nil {
			r.owner.Report(s.Name, err)
		}
		in.maxOutputs -= len(p.Messages)
		p.Attempts = in.attempts
		if len(p.Messages) > 0 && !r.onlyTraces() {
			awaitRoom = s.Publish(&p)
		}
	}
	if awaitRoom == nil {
		return
	}
	_, done, err := r.owner.Wait(0)
	if err == nil { // otherwise too much waits already, and the queue's own limit applies
		awaitRoom()
		done()
	}
}
