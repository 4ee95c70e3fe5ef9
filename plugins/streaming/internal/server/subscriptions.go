package server

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nuid"
	"github.com/nats-io/stan.go/pb"

	"github.com/trellismq/trellis/plugins/streaming/internal/channel"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/limits"
)

// parseSubscribe decodes and checks a request. Clients rely on the order of the checks.
func parseSubscribe(data []byte) (*pb.SubscriptionRequest, error) {
	r := new(pb.SubscriptionRequest)
	switch err := r.Unmarshal(data); {
	case err != nil:
		return nil, errInvalidSubscribe
	case r.ClientID == "":
		return nil, errMissingClientID
	case r.AckWaitInSecs <= 0:
		return nil, errInvalidAckWait
	case r.MaxInFlight <= 0:
		return nil, errInvalidMaxInFlight
	case r.StartPosition < pb.StartPosition_NewOnly || r.StartPosition > pb.StartPosition_First:
		return nil, errInvalidStart
	case !limits.ValidName(r.Subject):
		return nil, errInvalidSubject
	}
	if err := checkInbox(r.Inbox); err != nil {
		return nil, fmt.Errorf("%w: %w", errInvalidSubscribe, err)
	}
	return r, nil
}

func (s *service) subscribeLocked(m *natsconn.Message) {
	r, err := parseSubscribe(m.Data)
	if err == nil && (!s.serves(r.Subject) || s.deferLocked(r.ClientID, m)) {
		return
	}
	if err == nil {
		err = s.addRequestedLocked(r, string(m.Reply))
	}
	if err != nil {
		s.answerSubscriber(string(m.Reply), err)
	}
}

func (s *service) answerSubscriber(replyTo string, err error) {
	reply(s.shared.Conn, replyTo, &pb.SubscriptionResponse{Error: channel.ErrorText(err)})
}

// addRequestedLocked adds a subscription, and answers once it is stored.
func (s *service) addRequestedLocked(r *pb.SubscriptionRequest, replyTo string) error {
	c := s.clients[r.ClientID]
	if c == nil && s.Partitioning {
		return errInvalidSubscribe
	} else if c == nil {
		return errUnknownClient
	}
	entry, err := s.channelLocked(r.Subject)
	switch {
	case err != nil:
		return err
	case r.QGroup != "" && strings.Contains(r.DurableName, ":"):
		return errInvalidDurableName
	case !limits.IsLiteralSubject(r.Inbox):
		return errInvalidSubscribe
	}
	if old := entry.ActiveDurable(r); old != nil && s.ReplaceDurable {
		s.removeSubscriptionLocked(old, false, nil)
	}
	ctx, cancel := context.WithTimeout(s.ctx, storeTimeout)
	defer cancel()
	sub, err := entry.Subscribe(ctx, r, s.info.AckPrefix+nuid.Next(), &c.unhealthy,
		func(sub *channel.Subscription, err error) { s.subscriptionSaved(sub, replyTo, err) })
	if err == nil {
		s.addSubscriptionLocked(sub)
	}
	return err
}

func (s *service) subscriptionSaved(sub *channel.Subscription, replyTo string, err error) {
	if err == nil {
		response := &pb.SubscriptionResponse{AckInbox: sub.AckInbox()}
		sub.Activate(func() { reply(s.shared.Conn, replyTo, response) })
		return
	}
	go s.whileServing(func() { // the lock's holder may be waiting for the registry
		if s.acks[sub.AckInbox()] == sub {
			s.removeSubscriptionLocked(sub, false, nil)
		}
	})
	s.answerSubscriber(replyTo, err)
}

func (s *service) addSubscriptionLocked(sub *channel.Subscription) {
	c := s.clients[sub.ClientID()]
	c.subscriptions = append(c.subscriptions, sub)
	s.acks[sub.AckInbox()] = sub
}

func (s *service) removeSubscriptionLocked(sub *channel.Subscription, unsubscribe bool, saved func(error)) {
	if c := s.clients[sub.ClientID()]; c != nil {
		c.subscriptions = slices.DeleteFunc(c.subscriptions, func(other *channel.Subscription) bool { return other == sub })
	}
	delete(s.acks, sub.AckInbox())
	if !strings.HasPrefix(sub.AckInbox(), s.info.AckPrefix) {
		_ = s.shared.Conn.Unsubscribe(sub.AckInbox()) // its messages are ignored in any case
	}
	sub.Leave(unsubscribe, saved)
}

// unsubscribeLocked closes a subscription, or with unsubscribe also deletes its durable.
func (s *service) unsubscribeLocked(m *natsconn.Message, unsubscribe bool) {
	var r pb.UnsubscribeRequest
	replyTo := string(m.Reply)
	if r.Unmarshal(m.Data) != nil {
		s.answerSubscriber(replyTo, errInvalidUnsubscribe)
		return
	}
	if !s.serves(r.Subject) {
		return
	}
	entry := s.channels[r.Subject]
	if entry == nil {
		s.answerSubscriber(replyTo, errUnknownChannel)
		return
	}
	sub := s.acks[r.Inbox]
	if sub == nil || sub.Channel() != entry.Channel {
		sub = entry.Find(r.Inbox, r.ClientID)
	}
	switch {
	case sub == nil:
		s.answerSubscriber(replyTo, errInvalidSubscription)
	case sub.ClientID() != r.ClientID:
		s.answerSubscriber(replyTo, errUnknownClient)
	default:
		s.removeSubscriptionLocked(sub, unsubscribe, func(err error) { s.answerSubscriber(replyTo, err) })
	}
}
