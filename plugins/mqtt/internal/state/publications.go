package state

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/mqtt/internal/property"
	"github.com/trellismq/trellis/sdk/transform"
)

// storeRequest is one copy of a transform's message on its way to a stream.
type storeRequest struct {
	message *transform.Publication
	prefix  string // of the stream's subjects
	block   []byte
	err     error
}

// StorePublications stores those messages of transforms that have QoS 1 or are retained, and waits for that. It gives
// them the headers for their live delivery. If a message cannot be stored, that delivery has QoS 0, which reaches all
// connected subscribers. The error is that of the first such message. A retained one is stored after an outage.
func (m *Manager) StorePublications(account string, messages []transform.Publication) error {
	published := m.time.Wall()
	a, err := m.accountState(account)
	if err != nil {
		m.noteUnstored(messages...)
		return err
	}
	unprepared := a.prepare()
	var requests []storeRequest
	for i := range messages {
		if p := &messages[i]; p.QoS > 0 || p.Retain {
			p.Header = property.WithExpiry(p.Header, published)
			requests = a.appendStoreRequests(requests, p)
		}
	}
	if unprepared == nil {
		a.retained.beginWrite()
		a.storeInOrder(requests)
		a.retained.endWrite()
	}
	for _, r := range requests {
		failure := cmp.Or(unprepared, r.err)
		if r.prefix == retainedPrefix && isOutage(failure) {
			isPostponed := a.postponeRetained(&r, published)
			if isPostponed {
				continue
			}
		}
		err = cmp.Or(err, failure)
		if failure != nil && r.prefix == retainedPrefix {
			m.noteUnstored(*r.message)
		}
		if failure != nil && r.prefix == messagePrefix {
			r.message.QoS = 0
		}
	}
	for i := range messages {
		if p := &messages[i]; p.QoS > 0 || p.Retain {
			p.Header = liveBlock(p)
		}
	}
	return err
}

// noteUnstored records whether the server's stop has kept a retained publication from its stream. That may be the one
// about a disconnect, which the session's record must then still owe.
func (m *Manager) noteUnstored(messages ...transform.Publication) {
	if m.closing.Load() && slices.ContainsFunc(messages, func(p transform.Publication) bool { return p.Retain }) {
		m.lostRetained.Store(true)
	}
}

func (a *account) appendStoreRequests(requests []storeRequest, p *transform.Publication) []storeRequest {
	if p.Retain {
		from := retainedSource{subject: string(p.Subject)}
		block := a.appendRetainedBlock(nil, from, p.Header, p.QoS, len(p.Payload) == 0)
		requests = append(requests, storeRequest{message: p, prefix: retainedPrefix, block: block})
	}
	if p.QoS > 0 {
		block := a.endMessageBlock(a.appendMessageFields(nil, p.Header, p.QoS, p.Retain), p.Subject)
		requests = append(requests, storeRequest{message: p, prefix: messagePrefix, block: block})
	}
	return requests
}

// storeInOrder sends the requests together, and sets their errors. While JetStream is temporarily unavailable, it
// repeats the failed ones until the timeout.
func (a *account) storeInOrder(requests []storeRequest) {
	m := a.manager
	deadline := m.now().Add(a.requester.timeout())
	var open []*storeRequest
	for i := range requests {
		open = append(open, &requests[i])
	}
	for {
		a.attemptStores(open)
		open = slices.DeleteFunc(open, func(r *storeRequest) bool { return !a.requester.mayRepeat(r.err, deadline) })
		if len(open) == 0 {
			return
		}
		m.sleep(retryInterval)
	}
}

func (a *account) attemptStores(requests []*storeRequest) {
	outcomes := make([]chan error, len(requests))
	b := newBatch()
	for i, r := range requests {
		outcomes[i] = make(chan error, 1)
		a.requester.request(b, "MS", r.prefix, r.message.Subject, r.block, r.message.Payload,
			func(body []byte, err error) {
				if err == nil {
					err = responseError(body)
				}
				outcomes[i] <- err
			})
	}
	a.requester.send(b)
	for i, r := range requests {
		select {
		case r.err = <-outcomes[i]:
		case <-a.manager.ctx.Done():
			r.err = errShutdown
		}
	}
}

// liveBlock returns the header block of a publication with the fields that an MQTT client's message has.
func liveBlock(p *transform.Publication) []byte {
	fields := bytes.TrimPrefix(p.Header, []byte(header.VersionLine))
	return property.ForSubscribers(append(appendPub(nil, p.QoS, p.Retain), fields...))
}
