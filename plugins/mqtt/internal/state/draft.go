package state

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
)

// maxOwnConsumers is the number of a session's consumers above which further filters go to pages.
const maxOwnConsumers = 64

// Estimates of what a record needs besides subjects, in bytes of JSON.
const (
	filterOverhead   = 100
	consumerOverhead = 400
)

// draft is a change of a session's filters that is not committed yet. Its maker holds Session.changing.
type draft struct {
	session *Session
	record  *record                 // a copy of the session's
	pages   map[string]*page        // copies of those that change, by key
	filters map[string]*filterEntry // those that change; nil for a removed one
	size    int                     // estimate for record; 0 until it is needed
	last    *uint64                 // of the message stream; nil until it is needed
}

func (subs *subscriptions) newDraft() *draft {
	s := subs.session
	return &draft{
		session: s, record: s.record.clone(), pages: make(map[string]*page), filters: make(map[string]*filterEntry),
	}
}

// filterSize estimates what a filter adds to a record, or to the configuration of a page's consumer.
func filterSize(name string) int { return 2*JSONSize(name) + filterOverhead }

// reserve counts bytes that are added to the record, and reports false if it would grow beyond one of so many parts
// of its limit.
func (d *draft) reserve(bytes, parts int) bool {
	limit := d.session.account.manager.RecordLimit()
	if limit == math.MaxInt {
		return true
	}
	if d.size == 0 {
		data, _ := json.Marshal(d.record) // it was decoded from JSON, or consists of texts and numbers
		d.size = len(data)
	}
	if d.size+bytes > limit/parts {
		return false
	}
	d.size += bytes
	return true
}

var errRecordFull = fmt.Errorf("%w: the session would not fit into a message between servers", ErrQuota)

func (d *draft) lastSequence() (uint64, error) {
	if d.last == nil {
		info, err := d.session.account.js.StreamInfo(messageStream)
		if err != nil {
			return 0, err
		}
		d.last = &info.State.LastSeq
	}
	return *d.last, nil
}

// add adds or replaces subscriptions, which must differ from each other, and creates the consumers that they need. It
// returns an error or nil for each.
func (d *draft) add(subs []Subscription) []error {
	a, errs := d.session.account, make([]error, len(subs))
	for i, sub := range subs {
		errs[i] = a.withStreams(func() error { return d.addSubscription(sub) })
	}
	failed := make(map[string]error) // by page
	for key, p := range d.pages {
		failed[key] = a.withStreams(func() error { return d.applyPage(p) })
	}
	for i, sub := range subs {
		if f := d.filters[sub.Subject]; f != nil && sub.Share == "" {
			errs[i] = d.settle(f, failed[f.page])
		}
	}
	return errs
}

func (d *draft) addSubscription(sub Subscription) error {
	options := filterOptions{
		NoLocal: sub.NoLocal, RetainAsPublished: sub.RetainAsPublished, RetainHandling: sub.RetainHandling, ID: sub.ID,
	}
	if sub.QoS == 2 {
		if err := d.addJournal(); err != nil {
			return err
		}
	}
	if sub.Share != "" {
		options.QoS = sub.QoS
		return d.addShare(shareKey(sub.Share, sub.Subject), options)
	}
	return d.addFilter(newFilterEntry(sub.Subject, sub.QoS, options, ""))
}

// settle removes a filter from its old place, or from its new one if the consumer of that page could not be changed.
func (d *draft) settle(f *filterEntry, failure error) error {
	old := d.session.subs.filters.Get(f.subject)
	if failure != nil {
		d.unplace(f)
		delete(d.filters, f.subject)
		if old != nil && old.page == f.page {
			d.place(old)
		}
	} else if old != nil && old.page != f.page {
		d.unplace(old)
	}
	return failure
}

// addJournal creates the consumer that keeps the session's outgoing QoS 2 messages, unless it has one.
func (d *draft) addJournal() error {
	if d.record.PubRel != nil {
		return nil
	}
	s := d.session
	config := s.account.durableConfig("$MQTT_PUBREL_"+s.hash, s.journalSubject(), "$MQTT.deliver.pubrel."+s.hash)
	_, err := s.account.js.EnsureConsumer(outStream, config)
	if err == nil {
		d.record.PubRel = config
	}
	return err
}

func (d *draft) addShare(key string, options filterOptions) error {
	s := d.session
	old, existed := d.record.Shares[key]
	if !existed && !d.reserve(filterSize(key), 2) {
		return errRecordFull
	}
	if options.QoS > 0 {
		if err := s.subs.registerShare(key); err != nil {
			if old.QoS == 0 {
				_ = s.leaveShare(key) // the first error is the one to report
			}
			return err
		}
	}
	put(&d.record.Shares, key, options)
	return nil
}

// addFilter finds a place for a filter. It stays in any old place until settle.
func (d *draft) addFilter(f *filterEntry) (err error) {
	old := d.session.subs.filters.Get(f.subject)
	stays := old != nil && (old.qos > 0 || f.qos == 0)
	switch {
	case stays && f.qos > 0:
		f.page = old.page
		f.options.Since = old.options.Since
	case stays:
		f.page = old.page
	case !d.reserveInRecord(f):
		err = d.choosePage(f)
	}
	if err == nil && f.page == "" && f.qos > 0 {
		err = d.createOwnConsumers(f)
	}
	if err != nil {
		return err
	}
	d.place(f)
	d.filters[f.subject] = f
	return nil
}

// reserveInRecord reports whether a filter can be in the session's record. The sum of max_ack_pending stays within the
// packet identifiers, as nats-server requires.
func (d *draft) reserveInRecord(f *filterEntry) bool {
	size := filterSize(f.subject)
	if f.qos > 0 {
		needed := len(topic.Subjects(f.subject))
		pending := d.record.ackPendingTotal() + needed*d.session.account.manager.settings.Load().MaxAckPending
		if len(d.record.Consumers)+needed > maxOwnConsumers || pending > math.MaxUint16 {
			return false
		}
		size += needed * (size + consumerOverhead)
	}
	return d.reserve(size, 4)
}

// createOwnConsumers creates those consumers of a filter in the session's record that are missing.
func (d *draft) createOwnConsumers(f *filterEntry) error {
	s, created := d.session, make(map[string]*api.ConsumerConfig)
	for key, filter := range consumerFilters(f.subject) {
		if d.record.Consumers[key] != nil {
			continue
		}
		created[key] = s.subs.newConsumerConfig(filter)
		info, err := s.account.js.CreateConsumer(messageStream, created[key])
		if err != nil {
			for _, config := range created {
				_ = s.account.js.DeleteConsumer(messageStream, config.Durable) // the first error is the one to report
			}
			return err
		}
		f.options.Since = info.Delivered.Stream
	}
	for key, config := range created {
		put(&d.record.Consumers, key, config)
	}
	return nil
}

func (subs *subscriptions) newConsumerConfig(filter string) *api.ConsumerConfig {
	s := subs.session
	return s.account.durableConfig(s.hash+"_"+nuid.Next(), filter, deliverPrefix+nuid.Next())
}

// choosePage sets the page of a filter, which may be a new one.
func (d *draft) choosePage(f *filterEntry) (err error) {
	s := d.session
	if f.qos > 0 {
		f.options.Since, err = d.lastSequence()
		if err != nil {
			return err
		}
	}
	maxSize := s.account.manager.RecordLimit() / 2
	// Existing pages come first: a new one needs a consumer, which may be refused.
	for _, pages := range []map[string]*page{s.subs.pages, d.pages} {
		for key, p := range pages {
			if cmp.Or(d.pages[key], p).accepts(f, maxSize) {
				f.page = key
				return nil
			}
		}
	}
	p := newPage()
	if !p.accepts(f, maxSize) || !d.reserve(2*filterSize(p.key)+consumerOverhead, 2) {
		return errRecordFull
	}
	d.pages[p.key] = p
	f.page = p.key
	return nil
}

// page returns the copy of a page that may be changed.
func (d *draft) page(key string) *page {
	if d.pages[key] == nil {
		d.pages[key] = d.session.subs.pages[key].clone()
	}
	return d.pages[key]
}

func (d *draft) place(f *filterEntry) {
	if f.page != "" {
		d.page(f.page).set(f)
		return
	}
	d.record.setFilter(f)
	if f.qos == 0 {
		d.record.removeConsumers(f.subject)
	}
}

func (d *draft) unplace(f *filterEntry) {
	if f.page != "" {
		d.page(f.page).remove(f.subject)
		return
	}
	delete(d.record.Subs, f.subject)
	delete(d.record.Options, f.subject)
	d.record.removeConsumers(f.subject)
}

// remove removes a subscription, if the session has it.
func (d *draft) remove(sub Subscription) {
	if sub.Share != "" {
		delete(d.record.Shares, shareKey(sub.Share, sub.Subject))
	} else if f := d.session.subs.filters.Get(sub.Subject); f != nil {
		d.unplace(f)
		d.filters[f.subject] = nil
	}
}

// applyPage makes the consumer of a page, and its entry in the record, match its filters. The commit deletes a
// consumer that is no longer needed.
func (d *draft) applyPage(p *page) error {
	s := d.session
	r := d.record
	subjects := p.consumerSubjects()
	switch {
	case len(p.filters) == 0:
		delete(r.Subs, p.key)
		delete(r.Consumers, p.key)
	case subjects == nil:
		put(&r.Subs, p.key, 0)
		delete(r.Consumers, p.key)
	case !slices.Equal(subjects, p.applied):
		config := cmp.Or(r.Consumers[p.key], s.subs.newConsumerConfig(messagePrefix+p.key))
		if _, err := s.account.js.CreateConsumer(messageStream, withFilters(config, subjects)); err != nil {
			if r.Consumers[p.key] == nil {
				_ = s.account.js.DeleteConsumer(messageStream, config.Durable) // it may exist after a timeout
			}
			return err
		}
		put(&r.Subs, p.key, 1)
		put(&r.Consumers, p.key, config)
	}
	p.applied = subjects
	return nil
}

// change lets edit make a draft, and commits it.
func (subs *subscriptions) change(edit func(d *draft)) error {
	s := subs.session
	s.changing.acquire()
	defer s.changing.release()
	if s.closed.Load() || s.superseded() {
		return ErrTakenOver
	}
	d := subs.newDraft()
	edit(d)
	return d.commit(true)
}

// commit stores a draft and makes it the state of the session. It deletes the consumers that are no longer needed, and
// with listen it subscribes to the new ones.
func (d *draft) commit(listen bool) (err error) {
	s := d.session
	a := s.account
	old := s.record
	next := d.record
	if err := d.store(); err != nil {
		for key, config := range next.Consumers {
			if conflict(err) && old.Consumers[key] != config {
				_ = a.js.DeleteConsumer(messageStream, config.Durable) // the conflict is the error to report
			}
		}
		if conflict(err) {
			s.remoteSeq.Store(math.MaxUint64)
			s.closeSuperseded()
		}
		return err
	}
	d.adopt()

	for key, config := range old.Consumers {
		if next.Consumers[key] != config {
			s.ensureOutbound().unlisten(key)
			err = cmp.Or(err, a.js.DeleteConsumer(messageStream, config.Durable))
		}
	}
	for key, options := range old.Shares {
		if _, kept := next.Shares[key]; !kept {
			s.ensureOutbound().leaveGroup(key)
		}
		if options.QoS > 0 && next.Shares[key].QoS == 0 {
			err = cmp.Or(err, s.leaveShare(key))
		}
	}
	if next.PubRel != old.PubRel {
		err = cmp.Or(err, s.ensureOutbound().listenPubRel(next.PubRel))
	}
	for key, config := range next.Consumers {
		if listen && old.Consumers[key] != config {
			err = cmp.Or(err, s.ensureOutbound().listen(key, config))
		}
	}
	for key, options := range next.Shares {
		if before, existed := old.Shares[key]; !existed || before.QoS == 0 && options.QoS > 0 {
			err = cmp.Or(err, s.ensureOutbound().joinShare(key, options.QoS))
		}
	}
	return err
}

// store writes the changed pages of a draft, and then its record.
func (d *draft) store() error {
	s := d.session
	old, next := s.record, d.record
	for _, p := range d.pages {
		if err := d.applyPage(p); err != nil {
			return err
		}
		if err := s.subs.storePage(p, next.Clean); err != nil {
			return err
		}
	}
	// A clean session is never resumed, so its stored record only has to name what must be deleted after a crash.
	if next.sameConsumers(old) && (next.Clean || next.sameFilters(old)) {
		return nil
	}
	seq, err := s.account.storeRecord(next, s.seq.Load())
	if err == nil {
		s.seq.Store(seq)
	}
	return err
}

// adopt makes a draft the state of the session in memory.
func (d *draft) adopt() {
	s := d.session
	for key, p := range d.pages {
		if len(p.filters) == 0 {
			delete(s.subs.pages, key)
		} else {
			put(&s.subs.pages, key, p)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.record = d.record
	for name, f := range d.filters {
		if f == nil {
			s.subs.filters.Delete(name)
		} else {
			s.subs.filters.Set(name, f)
		}
	}
	if s.out != nil {
		s.out.followFiltersLocked()
		s.flushLocked()
	}
}
