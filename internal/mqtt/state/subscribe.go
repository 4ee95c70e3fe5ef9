package state

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/internal/mqtt/topic"
)

// Subscriptions returns the filters of the session, in the order of their subjects. At level 4 they have no options.
func (s *Session) Subscriptions() []Subscription {
	s.mu.Lock()
	r := s.record
	s.mu.Unlock()
	var list []Subscription
	add := func(share, filter string, qos uint8, o filterOptions) {
		if s.level < 5 {
			o = filterOptions{}
		}
		list = append(list, Subscription{filter, share, qos, o.NoLocal, o.RetainAsPublished, o.RetainHandling, o.ID})
	}
	for _, filter := range slices.Sorted(maps.Keys(r.Subs)) {
		add("", filter, r.Subs[filter], r.Options[filter])
	}
	for _, key := range slices.Sorted(maps.Keys(r.Shares)) {
		share, filter, _ := strings.Cut(key, "/")
		add(share, filter, r.Shares[key].QoS, r.Shares[key])
	}
	return list
}

// Subscribe adds or replaces filters, and returns an error or nil for each. A filter that fails leaves nothing behind.
// Deliveries then wait for Start, which sends the retained messages first. It blocks.
func (s *Session) Subscribe(subs []Subscription) []error {
	errs, sendRetained := make([]error, len(subs)), make([]bool, len(subs))
	s.mu.Lock()
	s.flushLocked()
	if s.paused = true; s.out != nil {
		s.out.pausedAt = len(s.out.queue)
	}
	s.mu.Unlock()
	err := s.change(func(next *record) {
		for i, sub := range subs {
			_, existed := next.Subs[sub.Subject]
			if errs[i] = s.addFilter(next, sub); errs[i] != nil {
				s.conn.Errorf("Unable to subscribe to %q: %v", sub.Subject, errs[i])
			} else if sub.Share == "" {
				sendRetained[i] = sub.RetainHandling == 0 || sub.RetainHandling == 1 && !existed
			}
		}
	})
	if err == nil && slices.Contains(sendRetained, true) {
		err = s.collectRetained(subs, sendRetained)
	}
	if err != nil {
		s.fail(err)
		for i := range errs {
			errs[i] = err
		}
	}
	return errs
}

// Unsubscribe removes the filters with the Subject and Share of subs, and reports whether each existed. It blocks.
func (s *Session) Unsubscribe(subs []Subscription) (existed []bool) {
	existed = make([]bool, len(subs))
	err := s.change(func(next *record) {
		for i, sub := range subs {
			if key := shareKey(sub.Share, sub.Subject); sub.Share != "" {
				_, existed[i] = next.Shares[key]
				delete(next.Shares, key)
				continue
			}
			_, existed[i] = next.Subs[sub.Subject]
			delete(next.Subs, sub.Subject)
			delete(next.Options, sub.Subject)
			next.removeConsumers(sub.Subject)
		}
	})
	if err != nil {
		s.fail(err)
	}
	return existed
}

// change lets edit modify a copy of the record and create consumers. It stores the result, subscribes to the new
// consumers, and deletes those that the record no longer has.
func (s *Session) change(edit func(next *record)) error {
	s.changing.acquire()
	defer s.changing.release()
	if s.closed.Load() {
		return ErrTakenOver
	}
	a, old := s.account, s.record
	next := old.clone()
	if edit(next); reflect.DeepEqual(old, next) {
		return nil
	}
	if next.Clean && next.sameConsumers(old) {
		// The session is never resumed, so its stored record only has to name what must be deleted after a crash.
		s.mu.Lock()
		defer s.mu.Unlock()
		s.record = next
		return nil
	}
	seq, err := a.storeRecord(next, s.seq.Load())
	if conflict(err) {
		for key, config := range next.Consumers {
			if old.Consumers[key] != config {
				_ = a.deleteConsumer(messageStream, config.Durable) // the conflict is the error to report
			}
		}
		s.remoteSeq.Store(math.MaxUint64)
		go s.evict()
	}
	if err != nil {
		return err
	}
	s.seq.Store(seq)
	s.mu.Lock()
	s.record = next
	s.mu.Unlock()

	for key, config := range old.Consumers {
		if next.Consumers[key] != config {
			s.unlisten(key)
			err = cmp.Or(err, a.deleteConsumer(messageStream, config.Durable))
		}
	}
	for key, options := range old.Shares {
		if _, kept := next.Shares[key]; !kept {
			s.leaveGroup(key)
		}
		if options.QoS > 0 && next.Shares[key].QoS == 0 {
			err = cmp.Or(err, a.leaveShare(key, s.hash))
		}
	}
	if next.PubRel != old.PubRel {
		err = cmp.Or(err, s.listenPubRel(next.PubRel))
	}
	for key, config := range next.Consumers {
		if old.Consumers[key] != config {
			err = cmp.Or(err, s.listen(key, config))
		}
	}
	for key, options := range next.Shares {
		if before, existed := old.Shares[key]; !existed || before.QoS == 0 && options.QoS > 0 {
			err = cmp.Or(err, s.joinShare(key, options.QoS))
		}
	}
	return err
}

// consumerFilters returns the subject filters of a topic filter's consumers, by their keys in record.Consumers.
func consumerFilters(filter string) map[string]string {
	filters := map[string]string{filter: messagePrefix + filter}
	if parent, ok := topic.Parent(filter); ok {
		filters[parent+parentSuffix] = messagePrefix + parent
	}
	return filters
}

// sameConsumers reports whether two records use the same consumers, their own and shared ones.
func (r *record) sameConsumers(other *record) bool {
	return r.PubRel == other.PubRel && maps.Equal(r.Consumers, other.Consumers) && maps.Equal(r.Shares, other.Shares)
}

func (r *record) removeConsumers(filter string) {
	for key := range consumerFilters(filter) {
		delete(r.Consumers, key)
	}
}

// ackPendingTotal returns the number of packet identifiers that the consumers of a session can use.
func (r *record) ackPendingTotal() (total int) {
	for _, c := range r.Consumers {
		total += c.MaxAckPending
	}
	if r.PubRel != nil {
		total += r.PubRel.MaxAckPending
	}
	return total
}

// addFilter creates the consumers that a filter needs, and adds it to next.
func (s *Session) addFilter(next *record, sub Subscription) error {
	a := s.account
	options := filterOptions{
		NoLocal: sub.NoLocal, RetainAsPublished: sub.RetainAsPublished, RetainHandling: sub.RetainHandling, ID: sub.ID,
	}
	missing := make(map[string]string)
	if sub.QoS > 0 && sub.Share == "" {
		missing = consumerFilters(sub.Subject)
		maps.DeleteFunc(missing, func(key, _ string) bool { return next.Consumers[key] != nil })
		options.Since = next.Options[sub.Subject].Since
	}
	needed, needsPubRel := len(missing), sub.QoS == 2 && next.PubRel == nil
	if needsPubRel {
		needed++
	}
	total := next.ackPendingTotal() + needed*a.manager.settings.Load().MaxAckPending
	if needed > 0 && total > math.MaxUint16 {
		return fmt.Errorf("%w: max_ack_pending for all consumers would be %d which exceeds the limit of %d",
			ErrQuota, total, math.MaxUint16)
	}

	created := make(map[string]*consumerConfig)
	var err error
	for key, filter := range missing {
		created[key] = a.durableConfig(s.hash+"_"+nuid.Next(), filter, deliverPrefix+nuid.Next())
		var info *consumerInfo
		if info, err = a.createConsumer(messageStream, created[key]); err != nil {
			break
		}
		options.Since = info.Delivered.Stream
	}
	if err == nil && sub.Share != "" && sub.QoS > 0 {
		_, err = a.registerShare(shareKey(sub.Share, sub.Subject), s.hash)
	}
	if err == nil && needsPubRel {
		config := a.durableConfig("$MQTT_PUBREL_"+s.hash, s.journalSubject(), "$MQTT.deliver.pubrel."+s.hash)
		if _, err = a.ensureConsumer(outStream, config); err == nil {
			next.PubRel = config
		}
	}
	if err != nil {
		for _, config := range created {
			_ = a.deleteConsumer(messageStream, config.Durable) // the first error is the one to report
		}
		if key := shareKey(sub.Share, sub.Subject); sub.Share != "" && next.Shares[key].QoS == 0 {
			_ = a.leaveShare(key, s.hash)
		}
		return err
	}

	if sub.Share != "" {
		options.QoS = sub.QoS
		put(&next.Shares, shareKey(sub.Share, sub.Subject), options)
		return nil
	}
	put(&next.Subs, sub.Subject, sub.QoS)
	if delete(next.Options, sub.Subject); options != (filterOptions{}) {
		put(&next.Options, sub.Subject, options)
	}
	for key, config := range created {
		put(&next.Consumers, key, config)
	}
	if sub.QoS == 0 {
		for key := range consumerFilters(sub.Subject) {
			if config := next.Consumers[key]; config != nil && s.record.Consumers[key] != config {
				_ = a.deleteConsumer(messageStream, config.Durable) // created for an earlier filter of this packet
			}
		}
		next.removeConsumers(sub.Subject)
	}
	return nil
}

// listen subscribes to the consumer with a key of record.Consumers.
func (s *Session) listen(key string, config *consumerConfig) (err error) {
	c := &consumer{session: s, filter: filterOf(key), config: config}
	s.mu.Lock()
	put(&s.outboundLocked().consumers, key, c)
	s.out.noteAckWait(config)
	s.mu.Unlock()
	c.tag, err = s.account.listen(config.DeliverSubject, "", c)
	return err
}

func (out *outbound) noteAckWait(config *consumerConfig) {
	if config.AckWait > 0 {
		out.ackWait = min(config.AckWait, cmp.Or(out.ackWait, config.AckWait))
	}
}

// listenPubRel keeps the PUBREL consumer active. It only retains the journal, which the session reads directly.
func (s *Session) listenPubRel(config *consumerConfig) error {
	s.mu.Lock()
	s.outboundLocked().pubRel = config.DeliverSubject
	s.mu.Unlock()
	return s.account.service.SubscribeTagged(tagIgnored, s.account.name, config.DeliverSubject, "")
}

// unlisten ends the subscription to a consumer that is being deleted. It drops the messages that were not sent yet,
// unless at level 5 they also stand for another filter.
func (s *Session) unlisten(key string) {
	s.mu.Lock()
	out := s.outboundLocked()
	c := out.consumers[key]
	delete(out.consumers, key)
	s.mu.Unlock()
	if c == nil {
		return
	}
	s.account.unlisten(c.tag, c.config.DeliverSubject, "")
	s.mu.Lock()
	defer s.mu.Unlock()
	for from, o := range out.byOrigin {
		if from.consumer != c.config.Durable {
			continue
		}
		if o.ack = ""; o.QoS == 1 && o.phase == sent || o.phase == queued && !s.stillWantedLocked(o) {
			s.finishLocked(o)
		}
	}
	s.flushLocked()
}

func (s *Session) stillWantedLocked(o *outgoing) bool {
	for filter, qos := range s.record.Subs {
		if s.level >= 5 && qos > 0 && filterMatches(filter, string(o.Subject)) {
			return true
		}
	}
	return false
}

// stopListening ends all subscriptions to consumers.
func (s *Session) stopListening() {
	s.mu.Lock()
	out := s.out
	s.mu.Unlock()
	if out == nil {
		return
	}
	a := s.account
	for _, c := range out.consumers {
		a.unlisten(c.tag, c.config.DeliverSubject, "")
	}
	for key := range out.shares {
		s.leaveGroup(key)
	}
	if out.pubRel != "" {
		a.unlisten(tagIgnored, out.pubRel, "")
	}
}

// collectRetained keeps the retained messages of the selected filters for Start.
func (s *Session) collectRetained(subs []Subscription, selected []bool) error {
	feed, err := s.account.retained.current()
	var all []*outgoing
	for i, sub := range subs {
		if err == nil && selected[i] {
			var list []*outgoing
			list, err = s.retainedFor(feed, sub)
			all = append(all, list...)
		}
	}
	if err != nil {
		return fmt.Errorf("unable to load retained messages: %w", err)
	}
	if len(all) > 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.outboundLocked().retained = all
	}
	return nil
}

// retainedFor returns the deliveries of the retained messages that match a filter.
func (s *Session) retainedFor(feed *retainedFeed, sub Subscription) ([]*outgoing, error) {
	m := s.account.manager
	matches, err := feed.match(sub.Subject)
	if err != nil {
		return nil, err
	}
	var ids []uint32
	if sub.ID != 0 {
		ids = []uint32{sub.ID}
	}
	now, rejectQoS2, permissions := m.now(), m.settings.Load().RejectQoS2, s.conn.Permissions()
	list, memory := make([]*outgoing, 0, len(matches)), make([]outgoing, len(matches))
	for i, r := range matches {
		qos, name := min(r.qos, sub.QoS), []byte(r.subject)
		if topic.Hides(sub.Subject, r.subject) || qos == 2 && rejectQoS2 || expired(r.header, now) ||
			permissions != nil && permissions.DeliveryDenied(name, "") {
			continue
		}
		memory[i] = outgoing{retained: r.subject, Delivery: Delivery{
			Subject: name, Header: r.header, Payload: r.payload, QoS: qos, Retain: true, SubscriptionIDs: ids,
		}}
		list = append(list, &memory[i])
	}
	if len(list) == 0 || !m.dispatcher.HasDeliverStages() {
		return list, nil
	}
	results, err := s.transform(list)
	var transformed []*outgoing
	for i, outputs := range results {
		transformed = append(transformed, list[i].split(outputs)...)
	}
	return transformed, err
}
