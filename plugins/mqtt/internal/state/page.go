package state

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
)

// A session's first filters are in its record, each with its own consumers, as nats-server has them. That does not
// scale: a stream admits 1,000 consumers by default, and a record must fit into one message. So further filters are
// kept in pages. A page has a record of its own, and one consumer for all its filters with QoS above 0.
//
// The session's record lists each page like a filter, on a subject that no client can use. A Trellis server without
// pages thus keeps that entry, delivers the consumer's messages with QoS 1, and deletes the consumer with the session.

const (
	// pageKeyPrefix begins the subject that stands for a page in the session's record.
	pageKeyPrefix = "$MQTT.page."
	// maxPageFilters bounds the work of a change, which rewrites a page and updates its consumer.
	maxPageFilters = 256
)

// filterEntry is a filter that is not shared. It does not change once the session has it.
type filterEntry struct {
	subject  string
	qos      uint8
	options  filterOptions
	page     string // the key of its page, or "" if it is in the session's record
	wildcard bool
}

func newFilterEntry(name string, qos uint8, options filterOptions, page string) *filterEntry {
	return &filterEntry{name, qos, options, page, subject.HasWildcard(name)}
}

// overlaps reports whether a subject matches both filters.
func (f *filterEntry) overlaps(other *filterEntry) bool {
	if !f.wildcard && !other.wildcard {
		return f.subject == other.subject
	}
	parent, hasParent := topic.Parent(f.subject)
	otherParent, otherHasParent := topic.Parent(other.subject)
	return subject.Intersects(f.subject, other.subject) ||
		hasParent && subject.Intersects(parent, other.subject) ||
		otherHasParent && subject.Intersects(f.subject, otherParent) ||
		hasParent && otherHasParent && subject.Intersects(parent, otherParent)
}

// page is some filters of a session. Those with QoS above 0 do not overlap, so each message of its consumer belongs
// to one of them. Session.changing guards it.
type page struct {
	key     string
	filters map[string]*filterEntry
	size    int      // the sum of filterSize
	seq     uint64   // of its stored record, or 0
	applied []string // the filter subjects that its consumer has; nil without a consumer
}

func isPageKey(name string) bool { return strings.HasPrefix(name, pageKeyPrefix) }

func newPage() *page {
	return &page{key: pageKeyPrefix + nuid.Next(), filters: make(map[string]*filterEntry)}
}

func (p *page) clone() *page {
	c := *p
	c.filters = maps.Clone(p.filters)
	return &c
}

func (p *page) set(f *filterEntry) {
	p.remove(f.subject)
	p.filters[f.subject] = f
	p.size += filterSize(f.subject)
}

func (p *page) remove(name string) {
	if p.filters[name] != nil {
		delete(p.filters, name)
		p.size -= filterSize(name)
	}
}

// accepts reports whether a filter may be added. maxSize is in bytes.
func (p *page) accepts(f *filterEntry, maxSize int) bool {
	if len(p.filters) >= maxPageFilters || p.size+filterSize(f.subject) > maxSize {
		return false
	}
	for _, other := range p.filters {
		if f.qos > 0 && other.qos > 0 && f.overlaps(other) {
			return false
		}
	}
	return true
}

// consumerSubjects returns the sorted filter subjects of the page's consumer, or nil if it needs none.
func (p *page) consumerSubjects() (subjects []string) {
	for _, f := range p.filters {
		if f.qos == 0 {
			continue
		}
		for _, name := range topic.Subjects(f.subject) {
			subjects = append(subjects, messagePrefix+name)
		}
	}
	slices.Sort(subjects)
	return subjects
}

// withFilters returns the full configuration of a page's consumer. The one in the session's record matches nothing.
func withFilters(c *api.ConsumerConfig, subjects []string) *api.ConsumerConfig {
	full := *c
	full.FilterSubject = ""
	full.FilterSubjects = subjects
	return &full
}

// pagePrefix returns the subject of a session's pages, without the last token.
func (a *account) pagePrefix(hash string) string { return a.sessions + "page." + hash + "." }

func (a *account) pageSubject(hash, key string) string {
	return a.pagePrefix(hash) + strings.TrimPrefix(key, pageKeyPrefix)
}

// storePage replaces the record of a page, or deletes it if the page is empty. A session that ends with its connection
// needs none.
func (subs *subscriptions) storePage(p *page, clean bool) error {
	s := subs.session
	a := s.account
	switch {
	case len(p.filters) == 0 && p.seq != 0:
		return a.js.DeleteMessage(sessionStream, p.seq)
	case len(p.filters) == 0 || clean:
		return nil
	}
	r := &record{ID: s.hash}
	for _, f := range p.filters {
		r.setFilter(f)
	}
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	seq, err := storedSequence(a.requester.roundTrip("MS", a.pageSubject(s.hash, p.key), expectSequence(p.seq), data))
	if err != nil {
		return fmt.Errorf("unable to persist filters of session %q: %w", s.id, err)
	}
	p.seq = seq
	return nil
}

// loadPage returns a stored page, which is empty if its record is missing.
func (a *account) loadPage(hash, key string) (*page, error) {
	p := &page{key: key, filters: make(map[string]*filterEntry)}
	m, err := a.js.Message(sessionStream, api.MsgGetRequest{LastFor: a.pageSubject(hash, key)})
	if m == nil {
		return p, err
	}
	r, err := decodeRecord(m.Data)
	if err != nil {
		return nil, fmt.Errorf("invalid session record %d: %w", m.Seq, err)
	}
	p.seq = m.Seq
	for name, qos := range r.Subs {
		p.set(newFilterEntry(name, qos, r.Options[name], key))
	}
	return p, nil
}

// loadFilters restores the filters of a stored session, with its pages, and makes the pages' consumers match them. It
// precedes the subscriptions to the consumers.
func (subs *subscriptions) loadFilters(previous *record) error {
	d := subs.newDraft()
	var keys []string
	for name, qos := range previous.Subs {
		if isPageKey(name) {
			keys = append(keys, name)
		} else {
			d.filters[name] = newFilterEntry(name, qos, previous.Options[name], "")
		}
	}
	if len(keys) == 0 {
		d.adopt()
		return nil
	}
	last, err := d.lastSequence()
	if err != nil {
		return err
	}
	for _, key := range keys {
		p, err := subs.session.account.loadPage(subs.session.hash, key)
		if err != nil {
			return err
		}
		if d.restorePage(p, last) {
			d.pages[key] = p
		} else if err := subs.restorePageConsumer(p, previous.Consumers[key]); err != nil {
			return err
		}
		put(&subs.pages, key, p)
	}
	return d.commit(false)
}

// restorePage adds the filters of a loaded page, and reports whether it had to be repaired. last is the last sequence
// of the message stream.
func (d *draft) restorePage(p *page, last uint64) (repaired bool) {
	for name, f := range p.filters {
		if d.filters[name] != nil { // a crash has interrupted its move, or a server without pages has added it
			p.remove(name)
			repaired = true
			continue
		}
		if f.options.Since > last { // the stream was created again
			f.options.Since = 0
			repaired = true
		}
		d.filters[name] = f
	}
	return repaired || len(p.filters) == 0 || (d.record.Consumers[p.key] == nil) != (p.consumerSubjects() == nil)
}

// restorePageConsumer creates or updates the consumer of a page, unless it is as it should be. config may be nil.
func (subs *subscriptions) restorePageConsumer(p *page, config *api.ConsumerConfig) error {
	s := subs.session
	if config == nil {
		return nil
	}
	p.applied = p.consumerSubjects()
	info, err := s.account.js.ConsumerInfo(messageStream, config.Durable)
	if err != nil || info != nil && slices.Equal(slices.Sorted(slices.Values(info.Config.FilterSubjects)), p.applied) {
		return err
	}
	_, err = s.account.js.CreateConsumer(messageStream, withFilters(config, p.applied))
	return err
}
