package delivery

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/core/delivery/pipeline"
)

// unsplitMessage is what a message with expectations was before its first split.
type unsplitMessage struct{ subject, header []byte }

// noteUnsplit records the item as the original of the parts, if it is the first of its message to be split.
func (result *publishResult) noteUnsplit(it *ingressItem) {
	if result.unsplit == nil && pipeline.HasExpectations(it.Header()) {
		result.unsplit = &unsplitMessage{it.Subject, it.Header()}
	}
}

// confineExpectations takes the publisher's expectations from the held parts that do not go to the stream of its own
// subject. If no part is known to go there, the message has been rerouted as a whole, and all parts keep them.
func (q *ingressQueue) confineExpectations(original *unsplitMessage) {
	p := q.publisher
	stream := p.streamFor(original.subject)
	isOwn := func(part Message) bool {
		return bytes.Equal(part.Subject, original.subject) || stream != "" && p.streamFor(part.Subject) == stream
	}
	if !slices.ContainsFunc(q.parts, isOwn) {
		return
	}
	for i := range q.parts {
		if part := &q.parts[i]; !isOwn(*part) {
			*part = *part.withBlock(pipeline.WithoutExpectations(original.header, part.Header()), part.Body())
		}
	}
}

// streamFor returns the stream that acknowledges messages which have a subject after their transforms, or "".
func (p *Publisher) streamFor(name []byte) string {
	stream, _ := p.source.matcher.ackingStream(p.finalEntry(name))
	return stream.Name
}

// warnOfAnsweredPart logs once if a request goes on to its service, while a stream answers another of its held parts.
func (q *ingressQueue) warnOfAnsweredPart(result *publishResult) {
	p := q.publisher
	transforms := &p.source.from.dispatcher.transforms
	isRequest := func(part Message) bool { return part.expectsResponse() && bytes.Equal(part.Subject, result.subject) }
	if !slices.ContainsFunc(q.parts, isRequest) || transforms.WarnedOfAnsweredPart(result.splitBy) {
		return
	}
	if p.finalEntry(result.subject).shape == shapeNone || p.streamFor(result.subject) != "" {
		return
	}
	for i := range q.parts {
		part := &q.parts[i]
		if stream := p.streamFor(part.Subject); stream != "" && part.expectsResponse() {
			transforms.WarnOfAnsweredPart(result.splitBy, p.source.from.account.name, result.subject, stream)
			return
		}
	}
}
