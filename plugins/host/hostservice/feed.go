package hostservice

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/host"
)

const (
	heartbeatInterval = time.Second
	// consumerLinger is the time after which JetStream deletes a consumer that no feed listens to.
	consumerLinger = 10 * time.Second
	// feedBuffer is the number of messages between a feed's service and its watcher.
	feedBuffer = 16
	// feedInbox bounds the bytes that wait for a feed. The flow control window grows to 32 MiB, and does not count keys
	// or framing. An inbox that overflows makes the load begin again.
	feedInbox = 96 << 20
)

var (
	errGap    = errors.New("messages of the consumer were lost")
	errSilent = errors.New("the consumer sends no heartbeats")
)

// feed is one push consumer of a bucket's stream, and the table that it fills. After any fault, a new feed fills a new
// table, while look-ups still use the old one.
type feed struct {
	*watcher
	ctx      context.Context // ends with the feed
	cancel   context.CancelFunc
	began    time.Time // the start of its load
	service  *broker.Service
	messages chan *broker.Message
	info     *api.StreamInfo // from before the consumer was created
	table    *table
	config   *api.ConsumerConfig
	created  time.Time // of the consumer

	received uint64 // the consumer sequence of the last delivery
	initial  uint64 // the number of deliveries that complete the first load
	live     bool   // look-ups use the table
	heard    bool   // a message has arrived since the last check
	expiring bool   // some entry has had a time to live

	stopped chan struct{} // nil unless the feed is outgoing; closed once it leaves its table alone

	complete uint64      // the stream sequence up to which nothing remains to be delivered
	awaited  *checkpoint // or nil

	origin        string // the bucket in the subjects of all deliveries, or "*" if they differ
	verifications verifications
}

// follow creates a feed and applies its messages until it fails. The stream was current at asOf.
func (w *watcher) follow(ctx context.Context, info *api.StreamInfo, asOf time.Time) error {
	f := &feed{
		watcher: w, began: asOf, messages: make(chan *broker.Message, feedBuffer), info: info,
		table: &table{entries: make(map[string]entry), lease: w.set.payer.NewLease(), confirmed: asOf},
	}
	f.ctx, f.cancel = context.WithCancel(ctx)
	err := f.open()
	if err == nil {
		err = f.run()
	}
	if errors.Is(err, errSurplus) {
		f.becomeOutgoing(ctx)
		return err
	}
	w.stopOutgoing()
	tooLarge, refused := errors.Is(err, errTooLarge), budget.IsRefusal(err)
	if f.hasConsumer() && !f.live && (tooLarge || refused) {
		w.nextTrial = time.Now().Add(trialPause * time.Since(asOf))
	}
	if tooLarge {
		w.giveUp(f.oversizedState())
	}
	if refused {
		w.refuse(err)
	}
	f.close(ctx, err)
	return err
}

// open creates the feed's consumer. The caller closes the feed, also after an error.
func (f *feed) open() error {
	err := f.reserve()
	if err != nil {
		return err
	}
	f.service, err = f.set.manager.broker().NewService(f.serviceOptions(f.ctx))
	if err != nil {
		return err
	}
	// The grant is the right to read the bucket as it is stored.
	contract.ServiceOf(f.service).ReadOriginals()
	inbox := inboxPrefix + rand.Text()
	if err := f.service.Subscribe(f.account, inbox, ""); err != nil {
		return err
	}
	f.config = &api.ConsumerConfig{
		Name: rand.Text(), Description: "copy of the bucket for " + f.set.manager.contract() + "s",
		DeliverSubject: inbox, DeliverPolicy: api.DeliverLastPerSubject, FilterSubject: "$KV.*.>",
		AckPolicy: api.AckNone, FlowControl: true, IdleHeartbeat: heartbeatInterval, InactiveThreshold: consumerLinger,
		Replicas: 1, MemoryStorage: true,
	}
	if f.info.Config.ConsumerLimits.MaxAckPending > 0 { // as a default, it would conflict with the ack policy
		f.config.MaxAckPending = -1
	}
	if limit := f.info.Config.ConsumerLimits.InactiveThreshold; limit > 0 {
		f.config.InactiveThreshold = min(consumerLinger, limit)
	}
	consumer, err := f.client.CreateConsumer(f.stream, f.config)
	if err != nil {
		return err
	}
	f.created = consumer.Created
	f.initial = consumer.Delivered.Consumer + consumer.NumPending
	return nil
}

func (f *feed) hasConsumer() bool { return !f.created.IsZero() }

// close releases what a feed holds, after it has ended with cause. ctx is that of the watcher.
func (f *feed) close(ctx context.Context, cause error) {
	f.cancel() // the service must not wait for the feed meanwhile
	if f.hasConsumer() && ctx.Err() == nil && !errors.Is(cause, errSilent) {
		_ = f.client.DeleteConsumer(f.stream, f.config.Name) // or it expires
	}
	if f.service != nil {
		f.service.Close()
	}
	if !f.live {
		f.table.lease.Release()
	}
}

// reserve refuses a copy that cannot fit before it is loaded, or each attempt would fill the heap with garbage.
func (f *feed) reserve() error {
	state := &f.info.State
	f.table.reserved = min(loadingSize(state), f.set.limit())
	err := f.table.charge()
	mayBeMarkers := state.Bytes <= state.Messages*maxMarkerSize
	if err != nil && mayBeMarkers && time.Now().After(f.nextTrial) { // only a load shows how many keys are live
		f.table.reserved = 0
		return nil
	}
	return err
}

// loadingSize estimates the size of a stream's table with all markers. That also covers the messages on their way.
func loadingSize(state *api.StreamState) int64 {
	perKey := state.Bytes/max(state.Messages, 1) + entryOverhead
	return int64(perKey) * int64(state.NumSubjects)
}

// refuse makes look-ups fail for an error of the budget.
func (w *watcher) refuse(err error) {
	w.loaded = true
	w.copy.set(nil, fmt.Errorf("%w: the copy of the bucket %q: %w", host.ErrLimit, w.set.bucket, err))
}

func (f *feed) serviceOptions(ctx context.Context) broker.ServiceOptions {
	return broker.ServiceOptions{
		Name: "bucket " + f.set.bucket, MaxPending: feedInbox, Handle: func(m *broker.Message) { f.receive(ctx, m) },
	}
}

// receive passes a copy of a message from the service's goroutine to the watcher's.
func (f *feed) receive(ctx context.Context, m *broker.Message) {
	own := &broker.Message{
		Subject: bytes.Clone(m.Subject), Reply: bytes.Clone(m.Reply), HeaderSize: m.HeaderSize,
		Payload: bytes.Clone(m.Payload),
	}
	select {
	case f.messages <- own:
	case <-ctx.Done():
	}
}

func (f *feed) run() (err error) {
	checks := time.NewTicker(checkInterval)
	defer checks.Stop()
	var confirmations <-chan time.Time
	if f.copy.reporter != nil {
		ticker := time.NewTicker(confirmInterval)
		defer ticker.Stop()
		confirmations = ticker.C
	}
	advised := f.advised
	if f.isOutgoing() { // its successor must get the advisories
		advised = nil
	}
	for err == nil {
		f.passCheckpoint()
		isLoaded := !f.live && f.received >= f.initial
		if isLoaded && f.outgoing != nil {
			err = f.overtake()
			continue
		}
		if isLoaded {
			f.goLive()
		}
		select {
		case m := <-f.messages:
			f.heard = true
			err = f.apply(m)
		case v := <-f.verifications.running:
			err = f.endVerification(v)
		case <-advised:
			err = f.compare()
		case <-checks.C:
			err = f.check()
		case <-f.wantedConfirmations():
			err = f.confirm()
		case <-confirmations:
			err = f.confirm()
		case <-f.ctx.Done():
			err = f.ctx.Err()
		}
	}
	return err
}

func (f *feed) goLive() {
	f.table.reserved = 0
	_ = f.table.charge() // it can only shrink
	f.verifications.next = time.Now().Add(restPerLoad * time.Since(f.began))
	f.live = true
	f.loaded = true
	f.oversized = nil
	f.recovered()
	f.copy.set(f.table, nil)
}

// apply handles a delivery, a heartbeat or a flow control request.
func (f *feed) apply(m *broker.Message) error {
	d, isDelivery := jsclient.ParseDelivery(m.Reply)
	if !isDelivery {
		return f.control(m)
	}
	if d.ConsumerSeq != f.received+1 {
		return errGap
	}
	f.received = d.ConsumerSeq
	f.complete = max(f.complete, d.StreamSeq)
	tokens := strings.SplitN(string(m.Subject), ".", 3) // a mirror has the subjects of the original bucket
	key := strings.Clone(tokens[len(tokens)-1])
	f.noteOrigin(tokens[min(1, len(tokens)-1)])
	e := f.entryOf(m, d)
	f.copy.mu.Lock()
	defer f.copy.mu.Unlock()
	f.table.put(key, e)
	if f.table.bytes > f.set.limit() && f.expiring {
		f.table.removeBefore(0, f.copy.now().UnixNano())
	}
	if f.table.bytes > f.set.limit() {
		return errTooLarge
	}
	return f.chargeLocked()
}

func (f *feed) noteOrigin(bucket string) {
	if f.origin == "" {
		f.origin = bucket
	} else if f.origin != bucket {
		f.origin = "*"
	}
}

func (f *feed) entryOf(m *broker.Message, d jsclient.Delivery) entry {
	block := m.Header()
	operation := string(header.Get(block, "KV-Operation"))
	e := entry{seq: d.StreamSeq}
	e.deleted = operation == "DEL" || operation == "PURGE" || header.Has(block, "Nats-Marker-Reason")
	if !e.deleted {
		e.value = m.Body()
	}
	if len(block) > 0 { // which the value must not keep in memory
		e.value = bytes.Clone(e.value)
	}
	if ttl := timeToLive(&f.info.Config, block); ttl > 0 && uint64(ttl) < math.MaxInt64-d.StoredAt {
		e.expires = int64(d.StoredAt) + int64(ttl)
		f.expiring = true
	}
	return e
}

// timeToLive returns how long a stream keeps a message with this header block, or 0 for ever.
func timeToLive(c *api.StreamConfig, block []byte) time.Duration {
	text := string(header.Get(block, "Nats-TTL"))
	if !c.AllowMsgTTL || text == "" {
		return c.MaxAge
	}
	if strings.EqualFold(text, "never") {
		return 0
	}
	ttl, _ := parseTimeToLive(text) // the stream has refused an invalid one
	if ttl <= 0 || c.MaxAge > 0 && c.MaxAge < ttl {
		return c.MaxAge
	}
	return ttl
}

// parseTimeToLive reads a duration or a number of seconds.
func parseTimeToLive(text string) (time.Duration, error) {
	ttl, err := time.ParseDuration(text)
	if err != nil {
		return time.ParseDuration(text + "s")
	}
	return ttl, nil
}

// control answers flow control, and checks that a heartbeat follows the last delivery.
func (f *feed) control(m *broker.Message) error {
	for _, reply := range [][]byte{m.Reply, header.Get(m.Header(), "Nats-Consumer-Stalled")} {
		if bytes.HasPrefix(reply, []byte("$JS.FC.")) {
			return f.service.Publish(f.account, string(reply), "", nil, nil)
		}
	}
	last, err := strconv.ParseUint(string(header.Get(m.Header(), "Nats-Last-Consumer")), 10, 64)
	switch {
	case err != nil:
	case last != f.received:
		return errGap
	case !f.live:
		return f.recount()
	}
	return nil
}

// recount asks why the consumer is idle before the table is complete. The rest may have been removed since, or the
// store may be unable to read it, and then its keys must not look absent.
func (f *feed) recount() error {
	info, err := f.client.ConsumerInfo(f.stream, f.config.Name)
	switch {
	case err != nil:
		return err
	case info == nil:
		return errSilent
	case info.NumPending == 0:
		f.initial = min(f.initial, info.Delivered.Consumer)
	default:
		f.noteFailure(errStalled)
	}
	return nil
}

func (f *feed) check() error {
	if !f.heard && len(f.messages) == 0 {
		return errSilent
	}
	f.heard = false
	return f.compare()
}

// compare looks for changes of the stream that no message tells. It removes what has left the start of the stream, and
// fails if only a new load can show what else is missing or different.
func (f *feed) compare() error {
	info, err := f.client.StreamInfo(f.stream)
	if err != nil {
		return err
	}
	return f.compareWith(info)
}

func (f *feed) compareWith(info *api.StreamInfo) error {
	was, is := &f.info.Config, &info.Config
	if !info.Created.Equal(f.info.Created) || is.MaxAge != was.MaxAge || is.AllowMsgTTL != was.AllowMsgTTL {
		return errChanged
	}
	if is.Metadata[api.DeletedKey] != was.Metadata[api.DeletedKey] { // an earlier revision may be the last one now
		return errChanged
	}
	if is.MaxPerSubject != 1 && !leaderSince(info).Equal(leaderSince(f.info)) { // only a leader knows its deletions
		return errChanged
	}
	if f.table.bytes > f.set.limit() { // it has been lowered
		return errTooLarge
	}
	state := &info.State
	if f.table.subjects() <= state.NumSubjects {
		return nil
	}
	f.copy.mu.Lock()
	f.table.removeBefore(state.FirstSeq, f.copy.now().UnixNano())
	_ = f.chargeLocked() // it can only shrink
	f.copy.mu.Unlock()
	if surplus := f.table.subjectsUpTo(state.LastSeq) - state.NumSubjects; surplus > 0 {
		return f.resolveSurplus(surplus, state)
	}
	return nil
}

// oversizedState returns the stream's state as it is now, or else as it was when the feed began. Its last sequence is
// one that the feed has seen, because the later messages may be deletions.
func (f *feed) oversizedState() *api.StreamState {
	state := f.info.State
	if info, err := f.client.StreamInfo(f.stream); err == nil {
		state = info.State
	}
	state.LastSeq = max(f.info.State.LastSeq, f.complete)
	return &state
}

// leaderSince returns when a replicated stream has got its leader, and otherwise the zero time.
func leaderSince(info *api.StreamInfo) time.Time {
	if info.Cluster == nil || info.Cluster.Group == nil {
		return time.Time{}
	}
	return info.Cluster.LeaderSince
}
