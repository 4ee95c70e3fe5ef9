package server

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/core/delivery/clientevent"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/mqtt/internal/packet"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
)

// subscribe handles SUBSCRIBE. The client gets SUBACK, then the retained messages, then the live ones.
func (c *codec) subscribe(body []byte) netio.Status {
	p, err := packet.ReadSubscribe(c.version, body)
	if err != nil {
		return c.fail(err)
	}
	for _, f := range p.Filters {
		if c.traced() {
			c.conn.Tracef("<<- [SUBSCRIBE [%q QoS=%d] pi=%d]", f.Topic, f.QoS, p.ID)
		}
		if share, _, _ := topic.CutShare(f.Topic); f.NoLocal && share != "" {
			return c.fail(packet.Errorf(packet.ProtocolError, "a shared subscription cannot have the No Local option"))
		}
	}
	if c.maxPacket > 0 {
		response := packet.Suback(c.version, p.ID, make([]byte, len(p.Filters)))
		if err := c.checkResponse(packet.TypeSuback, response); err != nil {
			return c.fail(err)
		}
	}
	c.expectFilters(p)
	return c.offload(func() {
		c.prepareFilters(p)
		codes := c.addFilters(p)
		c.send(packet.Suback(c.version, p.ID, codes), "SUBACK pi=%d", p.ID)
		c.session.Start()
		c.releaseHeld()
	})
}

// prepareFilters waits for the authorizers before any filter is added, since deliveries are held back from then on.
func (c *codec) prepareFilters(p *packet.Subscribe) {
	if _, _, rules, _ := c.conn.Grant(); rules == nil || len(rules.Subscribe.Authorize) == 0 {
		return
	}
	for _, f := range p.Filters {
		sub, err := c.parseFilter(f.Topic)
		if err != nil {
			continue // addFilters reports it
		}
		for subject := range coreSubscriptions(sub) {
			allowed := c.conn.PrepareSubscription(subject, sub.Share)
			if !allowed {
				break
			}
		}
	}
}

// addFilters subscribes in the core and then in the session, and returns the code of each filter. It blocks.
func (c *codec) addFilters(p *packet.Subscribe) []byte {
	codes := make([]byte, len(p.Filters))
	var accepted []state.Subscription
	var indexes []int
	for i, f := range p.Filters {
		sub, code := c.newSubscription(f, p.SubscriptionID)
		if code == packet.Success {
			code = c.subscribeCore(sub)
		}
		codes[i] = c.failureCode(code)
		if code == packet.Success {
			codes[i] = sub.QoS
			accepted = append(accepted, sub)
			indexes = append(indexes, i)
		}
	}
	if len(accepted) == 0 {
		return codes
	}
	failures := c.session.Subscribe(accepted)
	for i, sub := range accepted {
		if i >= len(failures) || failures[i] == nil {
			c.filters.confirm(sub)
			c.conn.ReportFilter(clientevent.Subscribe, p.Filters[indexes[i]].Topic, sub.Subject, sub.Share)
			continue
		}
		c.conn.Errorf("unable to subscribe to %q: %v", sub.Subject, failures[i])
		codes[indexes[i]] = byte(packet.Unspecified)
		if errors.Is(failures[i], state.ErrQuota) {
			codes[indexes[i]] = c.failureCode(packet.QuotaExceeded)
		}
	}
	for _, sub := range accepted {
		if c.filters.rollBack(sub) {
			c.unsubscribeCore(sub)
		}
	}
	return codes
}

func (c *codec) failureCode(code packet.Code) byte {
	if c.server.settings.GenericSubackFailure {
		return byte(min(code, packet.Unspecified))
	}
	return byte(code)
}

// parseFilter returns a subscription with the subject and the share name of a topic filter.
func (c *codec) parseFilter(filter string) (sub state.Subscription, err error) {
	if c.version == packet.V5 || c.server.settings.ShareLevel4 {
		sub.Share, filter, err = topic.CutShare(filter)
		if err != nil {
			return sub, err
		}
	}
	sub.Subject, err = topic.FilterSubject(filter)
	if err == nil && len(sub.Subject)+len(sub.Share) > c.server.settings.MaxSubject {
		err = errors.New("the subject of the filter is too long for the connections to other servers")
	}
	return sub, err
}

// parseSubscribedFilter is parseFilter for UNSUBSCRIBE. A session that was stored without share_level4 may have a
// filter that begins with $share as an ordinary one, unless the client has subscribed to it again since.
func (c *codec) parseSubscribedFilter(filter string) (state.Subscription, error) {
	sub, err := c.parseFilter(filter)
	if err == nil && c.hasFilter(sub) {
		return sub, nil
	}
	subject, invalid := topic.FilterSubject(filter)
	if ordinary := (state.Subscription{Subject: subject}); invalid == nil && c.hasFilter(ordinary) {
		return ordinary, nil
	}
	return sub, err
}

func (c *codec) newSubscription(f packet.Filter, id uint32) (state.Subscription, packet.Code) {
	sub, err := c.parseFilter(f.Topic)
	if limit := c.server.settings.MaxShareName; err == nil && len(sub.Share) > limit {
		err = fmt.Errorf("the share name has more than %d bytes, too many for the connections to other servers", limit)
	}
	if err != nil {
		c.conn.Errorf("invalid topic filter %.100q: %v", f.Topic, err)
		return sub, packet.InvalidFilter
	}
	sub.QoS = f.QoS
	sub.ID = id
	sub.NoLocal = f.NoLocal
	sub.RetainAsPublished = f.RetainAsPublished
	sub.RetainHandling = f.RetainHandling
	if sub.QoS == 2 && c.server.settings.DowngradeQoS2 {
		c.server.sessions.Log().Warnf("%s - Downgrading subscription QoS2 to QoS1 for %q, as configured",
			c.conn, sub.Subject)
		sub.QoS = 1
	}
	return sub, packet.Success
}

// subscribeCore makes the core subscriptions of a filter, and enters it in the table without confirming it.
func (c *codec) subscribeCore(sub state.Subscription) packet.Code {
	if c.filters.prepareChange(sub) {
		return packet.Success
	}
	for subject, key := range coreSubscriptions(sub) {
		if err := c.conn.Subscribe(subject, sub.Share, []byte(key)); err != nil {
			c.unsubscribeCore(sub)
			switch err.Code {
			case session.CodeSubscriptionLimit:
				return packet.QuotaExceeded
			case session.CodeInvalidSubject:
				return packet.InvalidFilter
			}
			return packet.NotAuthorized
		}
	}
	c.held.active.Store(true)
	c.filters.add(sub, c.held.round)
	return packet.Success
}

func (c *codec) unsubscribeCore(sub state.Subscription) {
	c.filters.remove(sub)
	for _, key := range coreSubscriptions(sub) {
		c.conn.Unsubscribe([]byte(key), 0)
	}
}

// restoreFilters subscribes to the filters of a resumed session, and removes those that the user may no longer have.
// It blocks.
func (c *codec) restoreFilters() {
	var refused []state.Subscription
	for _, sub := range c.session.Subscriptions() {
		if c.version != packet.V5 {
			sub = state.Subscription{Subject: sub.Subject, Share: sub.Share, QoS: sub.QoS}
		}
		switch code := c.subscribeCore(sub); {
		case code == packet.Success:
			c.filters.confirm(sub)
		case code == packet.QuotaExceeded, code == packet.NotAuthorized && c.failsOnlyTokenLimit(sub):
			// The limit may be raised again.
			if c.overLimit == nil {
				c.overLimit = make(map[string]bool)
			}
			c.overLimit[keyOf(sub)] = true
		default:
			refused = append(refused, sub)
		}
	}
	if len(c.overLimit) > 0 {
		c.conn.Errorf("%d filters of the session exceed a limit of subscriptions, and get only stored messages. "+
			"Raise max_subscriptions or max_subscription_tokens, and let the client connect again", len(c.overLimit))
	}
	if len(refused) > 0 && !c.conn.IsClosed() { // an authorizer's outage closes it, and is no refusal
		c.session.Unsubscribe(refused)
	}
}

// failsOnlyTokenLimit reports whether the user may have a filter that has too many tokens. It may block.
func (c *codec) failsOnlyTokenLimit(sub state.Subscription) bool {
	limit := c.server.sessions.Settings().MaxSubscriptionTokens
	if limit <= 0 || subject.TokenCount(sub.Subject) <= limit {
		return false
	}
	for name := range coreSubscriptions(sub) {
		allowed := c.conn.PrepareSubscription(name, sub.Share)
		if !allowed {
			return false
		}
	}
	return true
}

// hasFilter reports whether the session has a filter, with or without its core subscriptions.
func (c *codec) hasFilter(sub state.Subscription) bool {
	return c.filters.has(sub) || c.overLimit[keyOf(sub)]
}

// unsubscribe handles UNSUBSCRIBE.
func (c *codec) unsubscribe(body []byte) netio.Status {
	id, filters, err := packet.ReadUnsubscribe(c.version, body)
	if err != nil {
		return c.fail(err)
	}
	if c.traced() {
		c.conn.Tracef("<<- [UNSUBSCRIBE %q pi=%d]", filters, id)
	}
	codes := make([]byte, len(filters))
	if err := c.checkResponse(packet.TypeUnsuback, packet.Unsuback(c.version, id, codes)); err != nil {
		return c.fail(err)
	}
	return c.offload(func() {
		var removed []state.Subscription
		for i, filter := range filters {
			switch sub, err := c.parseSubscribedFilter(filter); {
			case err != nil:
				codes[i] = byte(packet.InvalidFilter)
			case !c.hasFilter(sub):
				codes[i] = byte(packet.NoSubscriptionExisted)
			default:
				c.unsubscribeCore(sub)
				delete(c.overLimit, keyOf(sub))
				removed = append(removed, sub)
				c.conn.ReportFilter(clientevent.Unsubscribe, filter, sub.Subject, sub.Share)
			}
		}
		if len(removed) > 0 {
			c.session.Unsubscribe(removed)
		}
		c.send(packet.Unsuback(c.version, id, codes), "UNSUBACK pi=%d", id)
	})
}
