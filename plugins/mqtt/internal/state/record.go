package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/clock/timebase"
	"github.com/trellismq/trellis/core/delivery/clientevent"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// parentSuffix marks the key of the consumer for the level above a filter's "#".
const parentSuffix = " fwc"

// record is the stored form of a session. nats-server knows the keys up to pubrel, and ignores the others.
type record struct {
	Origin    string                         `json:"origin,omitempty"`
	ID        string                         `json:"id"`
	Clean     bool                           `json:"clean,omitempty"` // the session ends with its connection
	Subs      map[string]uint8               `json:"subs,omitempty"`  // QoS by subject
	Consumers map[string]*api.ConsumerConfig `json:"cons,omitempty"`
	PubRel    *api.ConsumerConfig            `json:"pubrel,omitempty"`

	Options map[string]filterOptions `json:"opts,omitempty"`   // by subject
	Shares  map[string]filterOptions `json:"shares,omitempty"` // by shareKey
	Expiry  uint32                   `json:"expiry,omitempty"` // seconds; 0 for never, unless Clean
	Resumed bool                     `json:"resumed,omitempty"`
	// ReleaseToken is random, and set while a client is connected to a server that takes requests to release it.
	ReleaseToken string `json:"release,omitempty"`
	// ReleaseQueue is set with it, to the queue group in which that server takes the requests.
	ReleaseQueue string `json:"release_queue,omitempty"`
	// Repeats has the held messages that a PUBREL has delivered already, by their sequences in the held stream.
	Repeats map[uint64]repetition `json:"repeats,omitempty"`
	// Imports has the other accounts that those deliveries have reached.
	Imports map[uint64][]importedCopy `json:"imports,omitempty"`
	// Owed has the capturing streams that have not confirmed those messages.
	Owed map[uint64][]string `json:"owed,omitempty"`

	// Owner is set while a client is connected, or OpenWill is. That is the connection's will, or one that is being
	// published. See owner.go.
	Owner    *owner      `json:"owner,omitempty"`
	OpenWill *storedWill `json:"open_will,omitempty"`
	// Client is set with Owner while a disconnect event is owed. It lacks the client ID. See events.go.
	Client *clientevent.Client `json:"client,omitempty"`

	// These are set while no client is connected.
	Crashed      bool            `json:"crashed,omitempty"` // Unacked is unknown
	Disconnected time.Time       `json:"disc,omitzero"`
	Will         *storedWill     `json:"will,omitempty"`
	LastID       uint16          `json:"last_pi,omitempty"`
	Unacked      []unackedRecord `json:"unacked,omitempty"`
	NoneHeld     bool            `json:"none_held,omitempty"` // the held stream has no message of the session
	Clock        recordClock     `json:"clock,omitzero"`

	storedAt time.Time // by the stream's clock; set by loadRecord
}

// recordClock is the state of the clock that a record's deadlines were read from.
type recordClock struct {
	Origin int64         `json:"origin"`
	Jumped time.Duration `json:"jumped,omitempty"`
}

// followJumps moves the deadlines by the jumps of the wall time since this process stored the record, if it did.
func (r *record) followJumps(c *timebase.Clock) {
	if r.Clock.Origin != c.Origin() || r.Disconnected.IsZero() {
		return
	}
	jumped := c.Jumped() - r.Clock.Jumped
	r.Disconnected = r.Disconnected.Add(jumped)
	if r.Will != nil {
		r.Will.Due = r.Will.Due.Add(jumped)
	}
}

type filterOptions struct {
	QoS               uint8  `json:"qos,omitempty"` // of a shared subscription
	NoLocal           bool   `json:"nl,omitempty"`
	RetainAsPublished bool   `json:"rap,omitempty"`
	RetainHandling    uint8  `json:"rh,omitempty"`
	ID                uint32 `json:"id,omitempty"`
	// Since is the last sequence of the message stream before a consumer had the filter.
	Since uint64 `json:"since,omitempty"`
}

// unackedRecord is a delivery that was open at the end of a connection: a consumer's message, or a retained one.
type unackedRecord struct {
	ID       uint16 `json:"pi,omitempty"` // 0 if it was not sent
	Consumer string `json:"cons,omitempty"`
	Seq      uint64 `json:"seq,omitempty"`
	Retained string `json:"retained,omitempty"` // the subject
	QoS      uint8  `json:"qos,omitempty"`
}

func shareKey(name, filter string) string { return name + "/" + filter }

// decodeRecord refuses a record whose names could not be used in subjects.
func decodeRecord(data []byte) (*record, error) {
	var r record
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, err
	}
	if r.ID == "" {
		return nil, errors.New("no client ID")
	}
	maps.DeleteFunc(r.Consumers, func(_ string, c *api.ConsumerConfig) bool { return c == nil })
	for filter, qos := range r.Subs {
		if qos > 2 || !validFilter(filter) {
			return nil, fmt.Errorf("invalid subscription %q with QoS %d", filter, qos)
		}
	}
	for key, o := range r.Shares {
		if name, filter, _ := strings.Cut(key, "/"); o.QoS > 2 || name == "" ||
			!validFilter(filter) || subject.HasSeparator([]byte(name)) {
			return nil, fmt.Errorf("invalid shared subscription %q with QoS %d", key, o.QoS)
		}
	}
	for _, c := range r.Consumers {
		if !validConsumer(c) {
			return nil, fmt.Errorf("invalid consumer %q", c.Durable)
		}
	}
	if r.PubRel != nil && !validConsumer(r.PubRel) {
		return nil, fmt.Errorf("invalid consumer %q", r.PubRel.Durable)
	}
	return &r, nil
}

func validConsumer(c *api.ConsumerConfig) bool {
	return validLiteral(c.Durable) && !strings.Contains(c.Durable, ".") && validLiteral(c.DeliverSubject)
}

func validFilter(name string) bool {
	return subject.ValidSubscription(name) && !subject.HasSeparator([]byte(name))
}

func validLiteral(name string) bool { return validFilter(name) && !subject.HasWildcard(name) }

// clone returns a copy whose maps may be changed.
func (r *record) clone() *record {
	c := *r
	c.Subs = maps.Clone(r.Subs)
	c.Consumers = maps.Clone(r.Consumers)
	c.Options = maps.Clone(r.Options)
	c.Shares = maps.Clone(r.Shares)
	return &c
}

// setFilter adds or replaces a filter that is not shared.
func (r *record) setFilter(f *filterEntry) {
	put(&r.Subs, f.subject, f.qos)
	delete(r.Options, f.subject)
	if f.options != (filterOptions{}) {
		put(&r.Options, f.subject, f.options)
	}
}

// sameFilters reports whether two records have the same filters that are not shared.
func (r *record) sameFilters(other *record) bool {
	return maps.Equal(r.Subs, other.Subs) && maps.Equal(r.Options, other.Options)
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

// ackPendingTotal returns the number of messages that the consumers of a session can have open.
func (r *record) ackPendingTotal() (total int) {
	for _, c := range r.Consumers {
		total += c.MaxAckPending
	}
	if r.PubRel != nil {
		total += r.PubRel.MaxAckPending
	}
	return total
}

// trimUnacked forgets the latest open deliveries until the record has at most limit bytes.
func (r *record) trimUnacked(limit int) {
	for limit < math.MaxInt && len(r.Unacked) > 0 {
		if data, err := json.Marshal(r); err != nil || len(data) <= limit {
			return
		}
		r.Unacked = r.Unacked[:len(r.Unacked)/2]
	}
}

func (r *record) hasPages() bool {
	for name := range r.Subs {
		if isPageKey(name) {
			return true
		}
	}
	return false
}

// JSONSize returns the number of bytes that a text needs in a record.
func JSONSize(text string) int {
	size := len(text)
	for _, c := range text {
		switch {
		case c == '"' || c == '\\':
			size++
		case c < ' ' || c == '<' || c == '>' || c == '&' || c == '\u2028' || c == '\u2029':
			size += len(`\u0000`) - 1
		}
	}
	return size
}

func (r *record) setExpiry(seconds uint32) {
	r.Clean = seconds == 0
	r.Expiry = seconds
	if seconds == NeverExpires {
		r.Expiry = 0
	}
}

// bringUpToDate applies what has changed since a record was stored: the clock, and max_session_expiry.
func (m *Manager) bringUpToDate(r *record) {
	r.followJumps(m.time)
	limit := m.settings.Load().MaxSessionExpiry
	if limit > 0 && !r.Clean && (r.Expiry == 0 || r.Expiry > limit) {
		r.setExpiry(limit)
	}
}

// endsAt returns the end of a session without a connection, if it has one.
func (r *record) endsAt() (at time.Time, ok bool) {
	if r.Disconnected.IsZero() || !r.Clean && r.Expiry == 0 {
		return time.Time{}, false
	}
	return r.Disconnected.Add(time.Duration(r.Expiry) * time.Second), true
}

func (r *record) expired(now time.Time) bool {
	at, ok := r.endsAt()
	return ok && !now.Before(at)
}

// loadRecord returns the record with a hash and its sequence, or nil and 0.
func (a *account) loadRecord(hash string) (*record, uint64, error) {
	m, err := a.js.Message(sessionStream, api.MsgGetRequest{LastFor: a.sessions + hash})
	if m == nil {
		return nil, 0, err
	}
	r, err := decodeRecord(m.Data)
	if err != nil {
		return nil, 0, fmt.Errorf("invalid session record %d: %w", m.Seq, err)
	}
	a.manager.bringUpToDate(r)
	r.storedAt = m.Time
	return r, m.Seq, nil
}

// storeRecord replaces the record with the sequence previous, and returns the new sequence.
func (a *account) storeRecord(r *record, previous uint64) (uint64, error) {
	stored := *r
	stored.Origin = a.manager.node
	stored.Clock = recordClock{}
	if _, ends := r.endsAt(); ends || r.Will != nil {
		stored.Clock = recordClock{a.manager.time.Origin(), a.manager.time.Jumped()}
	}
	data, err := json.Marshal(&stored)
	if err != nil {
		return 0, err
	}
	var ack jsclient.PubAck
	hash := Hash(r.ID)
	response, err := a.requester.roundTrip("SP."+hash, a.sessions+hash, expectSequence(previous), data)
	if err == nil {
		ack, err = jsclient.ParsePubAck(response)
	}
	if err != nil {
		return 0, fmt.Errorf("unable to persist session %q (seq=%d): %w", r.ID, previous, err)
	}
	a.ackDomain.Store(&ack.Domain)
	return ack.Seq, nil
}

// expectSequence returns the header block of a message that replaces the one with a sequence, or 0 for none.
func expectSequence(previous uint64) []byte {
	return withExpectedSequence([]byte(header.VersionLine+crlf), previous)
}

// put sets a key of a map that may be nil.
func put[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = make(map[K]V)
	}
	(*m)[key] = value
}
