package transforms

import (
	"bytes"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/host/hostservice"
	"github.com/trellismq/trellis/sdk/transform"
)

var (
	_ pipeline.Publisher = (*stage)(nil)
	_ pipeline.Publisher = (*recorder)(nil)
)

// MayPublish implements pipeline.Publisher.
func (p *planned) MayPublish() bool { return p.Grants != nil && len(p.Grants.Publish) > 0 }

// MayPublish forwards to the transform's stage.
func (r *recorder) MayPublish() bool { return stageOf(&r.inner).MayPublish() }

// Publish forwards to the transform's stage.
func (r *recorder) Publish(p *pipeline.Publications) func() { return stageOf(&r.inner).Publish(p) }

// Publish implements pipeline.Publisher.
func (s *stage) Publish(p *pipeline.Publications) (awaitRoom func()) {
	owner := s.host.owner
	if s.couldLoop(&p.About) {
		return nil
	}
	isRepeat := owner.publisher.retries.repeats(p.Account, s.Name, attemptsID(p), &p.About, p.Verdict)
	if isRepeat {
		return nil
	}
	copies := make([]transform.Publication, len(p.Messages))
	for i, m := range p.Messages {
		if p.Held && !p.Prepared { // a prepared one may have got a subject outside the grant
			if err := hostservice.CheckPublication(s.Grants.Publish, &m); err != nil {
				owner.publisher.lose(p.Account, len(p.Messages), "the grant no longer allows them", err)
				return nil
			}
		}
		copies[i] = s.marked(m)
	}
	return owner.publisher.queues.add(queueKey{p.Account, s.tenant(), p.Prepared}, copies...)
}

// marked returns a copy of a publication, with the header that it is sent with.
func (s *stage) marked(m transform.Publication) transform.Publication {
	m.Subject = bytes.Clone(m.Subject)
	m.Header = publicationHeader(s.Name, m.Header)
	m.Payload = bytes.Clone(m.Payload)
	return m
}

// Prepare forwards to the transform's stage.
func (r *recorder) Prepare(p *pipeline.Publications) { stageOf(&r.inner).Prepare(p) }

// Prepare implements pipeline.Publisher.
func (s *stage) Prepare(p *pipeline.Publications) {
	copies := make([]transform.Publication, len(p.Messages))
	for i, m := range p.Messages {
		copies[i] = s.marked(m)
	}
	publisher := s.host.owner.publisher
	copies = publisher.applyMappings(p.Account, copies)
	later := publisher.laterTransforms(p.Account)
	defer later.release()
	if slices.ContainsFunc(copies, later.selects) {
		p.Messages = later.apply(copies)
		p.Prepared = true
	}
}

// couldLoop reports whether a message may be the consequence of a publication. That is so if it has the mark of one,
// is the reply to a request with that mark, or is one of the records and responses with which MQTT stores a message.
func (s *stage) couldLoop(m *transform.Message) bool {
	source, marked := header.Lookup(m.Header, pipeline.PublishedByHeader)
	if !marked {
		isMQTTRecord := mqttcopy.IsInternal(m.Subject) && !header.HasPrefix(m.Subject, mqttcopy.Messages)
		return isMQTTRecord || hostservice.IsMarkedInbox(m.Subject)
	}
	if string(source) != s.Name {
		s.warnOfChain.Do(func() {
			s.host.log.Warn("The transform publishes nothing about a message that comes from another transform",
				"from", string(source[:min(len(source), maxRejectReason)]))
		})
	}
	return true
}

// publicationHeader returns the header block with which a publication is sent.
func publicationHeader(name string, block []byte) []byte {
	w := header.New(nil)
	if len(block) > 0 {
		w.Copy(block, isServerField)
	}
	w.Add(pipeline.PublishedByHeader, name)
	return w.End()
}

// serverFields are the prefixes of the header fields that receivers take for the server's word, or that make the server
// send to further subjects. A transform that passes on the headers of its message may have any of them.
var serverFields = []string{"Trellis-", "Nmqtt-", "Nats-Request-Info", "Nats-Trace-"}

func isServerField(name []byte) bool {
	for _, prefix := range serverFields {
		if len(name) >= len(prefix) && strings.EqualFold(string(name[:len(prefix)]), prefix) {
			return true
		}
	}
	return false
}
