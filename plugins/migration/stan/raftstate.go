package stan

import (
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/streaming/importer"
)

// The types of a RaftOperation.
const (
	opPublish           = 0
	opSubscribe         = 1
	opUnsubscribe       = 2
	opCloseSubscription = 3
	opSendAndAck        = 4
	opConnect           = 6
	opDisconnect        = 7
	opDeleteChannel     = 8
)

// clusterState is the state machine of a cluster node. The old server takes a snapshot some time after the index that
// it records, so an operation may find that it has been applied already.
type clusterState struct {
	clients  map[string]importer.ImportedClient
	channels map[string]*clusterChannel
}

type clusterChannel struct {
	id          uint64 // rises when a channel is deleted and created again; 0 matches any
	first, last uint64 // first is above last if all messages had expired at the snapshot
	batches     []publishedBatch
	groups      []*group
}

// extent locates an entry in the Raft log.
type extent struct{ offset, size uint64 }

type publishedBatch struct {
	extent
	last uint64
}

// group is a queue group, or a subscription that is in none.
type group struct {
	members  []*subscription // one closed member if a durable is offline
	lastSent uint64
	// orphans were pending when their member left, and have not been sent to another one since.
	orphans map[uint64]struct{}
}

func newClusterState() *clusterState {
	return &clusterState{make(map[string]importer.ImportedClient), make(map[string]*clusterChannel)}
}

// restore loads a RaftSnapshot.
func (s *clusterState) restore(snapshot []byte) error {
	if _, err := decode(snapshot); err != nil {
		return err
	}
	for _, record := range repeated(snapshot, snapshotClients) {
		client, err := decodeClient(record)
		if err != nil {
			return err
		}
		s.clients[client.ID] = client
	}
	for _, record := range repeated(snapshot, snapshotChannels) {
		f, err := decode(record)
		if err != nil {
			return err
		}
		c := &clusterChannel{
			first: f[channelSnapshotFirst].number, last: f[channelSnapshotLast].number, id: f[channelSnapshotID].number,
		}
		s.channels[f.text(channelSnapshotName)] = c
		for _, record := range repeated(record, channelSnapshotSubscriptions) {
			if err := c.restoreSubscription(record); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *clusterChannel) restoreSubscription(record []byte) error {
	f, err := decode(record)
	if err != nil {
		return err
	}
	sub, err := decodeSubscription(f[subSnapshotState].bytes)
	if err != nil {
		return err
	}
	sub.state = sub.imported()
	for _, seq := range numbers(record, subSnapshotAcksPending) {
		sub.sent(seq)
	}
	g := c.group(&sub.state)
	g.members, g.lastSent = append(g.members, sub), max(g.lastSent, sub.state.LastSent)
	return nil
}

// apply applies the RaftOperation that is stored at an extent.
func (s *clusterState) apply(operation []byte, at extent) error {
	op, err := decode(operation)
	if err != nil {
		return err
	}
	nested := func(record []byte) fields {
		f, invalid := decode(record)
		if invalid != nil {
			err = invalid
		}
		return f
	}
	switch kind, channelID := op[operationType].number, op[operationChannelID].number; kind {
	case opPublish:
		nested(op[operationPublishBatch].bytes)
		if batch := repeated(op[operationPublishBatch].bytes, batchMessages); len(batch) > 0 {
			m := nested(batch[len(batch)-1])
			if c := s.channel(m.text(msgSubject), channelID); c != nil {
				c.last = max(c.last, m[msgSequence].number)
				c.batches = append(c.batches, publishedBatch{at, m[msgSequence].number})
			}
		}
	case opSubscribe:
		add := nested(op[operationSubscribe].bytes)
		request := nested(add[addSubRequest].bytes)
		_, connected := s.clients[request.text(subRequestClientID)]
		if c := s.channel(request.text(subRequestSubject), channelID); c != nil && connected {
			c.subscribe(&request, add.text(addSubAckInbox))
		}
	case opUnsubscribe, opCloseSubscription:
		request := nested(op[operationUnsubscribe].bytes)
		c := s.channels[request.text(unsubRequestSubject)]
		if g, sub := c.active(request.text(unsubRequestInbox)); sub != nil {
			c.leave(g, sub, kind == opUnsubscribe)
		}
	case opSendAndAck:
		update := nested(op[operationSentAndAck].bytes)
		c := s.channels[update.text(sentAndAckChannel)]
		if g, sub := c.active(update.text(sentAndAckAckInbox)); sub != nil {
			g.update(sub, numbers(op[operationSentAndAck].bytes, sentAndAckSent),
				numbers(op[operationSentAndAck].bytes, sentAndAckAcked))
		}
	case opConnect:
		add := nested(op[operationClientConnect].bytes)
		request := nested(add[addClientRequest].bytes)
		id := request.text(connectRequestClientID)
		if add[addClientRefresh].number != 0 { // it replaces a client that did not answer
			s.disconnect(id)
		}
		if _, connected := s.clients[id]; !connected {
			s.clients[id] = importer.ImportedClient{
				ID:             id,
				HeartbeatInbox: request.text(connectRequestHeartbeatInbox),
				ConnID:         slices.Clone(request[connectRequestConnID].bytes),
			}
		}
	case opDisconnect:
		request := nested(op[operationClientDisconnect].bytes)
		s.disconnect(request.text(closeRequestClientID))
	case opDeleteChannel:
		if c := s.channels[op.text(operationChannel)]; c != nil && c.matches(channelID) {
			delete(s.channels, op.text(operationChannel))
		}
	default:
		return fmt.Errorf("unknown operation %d", kind)
	}
	return err
}

func (c *clusterChannel) matches(id uint64) bool { return id == 0 || c.id == 0 || c.id == id }

// channel finds or creates a channel. It returns nil if a later channel has taken the name.
func (s *clusterState) channel(name string, id uint64) *clusterChannel {
	switch c := s.channels[name]; {
	case c != nil && c.matches(id):
		return c
	case c != nil && c.id > id:
		return nil
	}
	s.channels[name] = &clusterChannel{id: id}
	return s.channels[name]
}

func (s *clusterState) disconnect(id string) {
	delete(s.clients, id)
	for _, c := range s.channels {
		for _, g := range slices.Clone(c.groups) {
			for _, sub := range slices.Clone(g.members) {
				if sub.state.ClientID == id && !sub.state.Closed {
					c.leave(g, sub, false)
				}
			}
		}
	}
}

// group returns the queue group or durable that a subscription belongs to, or adds an empty group.
func (c *clusterChannel) group(of *importer.ImportedSubscription) *group {
	for _, g := range c.groups {
		other := &g.members[0].state
		if of.QueueGroup != "" && of.QueueGroup == other.QueueGroup ||
			of.DurableName != "" && of.DurableName == other.DurableName && of.ClientID == other.ClientID {
			return g
		}
	}
	g := &group{orphans: make(map[uint64]struct{})}
	c.groups = append(c.groups, g)
	return g
}

// active returns the open subscription with this ack inbox or, failing that, delivery inbox. c may be nil.
func (c *clusterChannel) active(inbox string) (in *group, found *subscription) {
	if c == nil {
		return nil, nil
	}
	for _, g := range c.groups {
		for _, sub := range g.members {
			switch {
			case sub.state.Closed:
			case sub.state.AckInbox == inbox:
				return g, sub
			case sub.state.Inbox == inbox:
				in, found = g, sub
			}
		}
	}
	return in, found
}

// subscribe applies a SubscriptionRequest, whose start position the leader has converted to a sequence.
func (c *clusterChannel) subscribe(request *fields, ackInbox string) {
	if _, applied := c.active(ackInbox); applied != nil {
		return
	}
	state := importer.ImportedSubscription{
		ClientID:    request.text(subRequestClientID),
		QueueGroup:  request.text(subRequestQueueGroup),
		Inbox:       request.text(subRequestInbox),
		AckInbox:    ackInbox,
		MaxInFlight: int(int32(request[subRequestMaxInFlight].number)),
		AckWait:     int(int32(request[subRequestAckWait].number)),
		DurableName: request.text(subRequestDurableName),
		Durable:     request.text(subRequestDurableName) != "",
	}
	if state.Durable && state.QueueGroup != "" {
		state.QueueGroup, state.DurableName = state.DurableName+":"+state.QueueGroup, ""
	}
	g := c.group(&state)
	switch {
	case len(g.members) == 0:
		g.lastSent = min(max(request[subRequestStartSequence].number, 1)-1, c.last)
	case g.members[0].state.Closed:
		g.members[0].state = state
		return
	case state.QueueGroup == "": // refused as a duplicate durable
		return
	}
	g.members = append(g.members, &subscription{state: state, pending: make(map[uint64]struct{})})
}

func (c *clusterChannel) leave(g *group, sub *subscription, unsubscribe bool) {
	switch {
	case len(g.members) > 1:
		maps.Copy(g.orphans, sub.pending)
		g.members = slices.DeleteFunc(g.members, func(other *subscription) bool { return other == sub })
	case sub.state.Durable && !unsubscribe:
		sub.state.Closed = true
	default:
		c.groups = slices.DeleteFunc(c.groups, func(other *group) bool { return other == g })
	}
}

func (g *group) update(sub *subscription, sent, acknowledged []uint64) {
	for _, seq := range sent {
		sub.sent(seq)
		delete(g.orphans, seq)
		g.lastSent = max(g.lastSent, seq)
	}
	for _, seq := range acknowledged {
		delete(sub.pending, seq)
	}
}

// subscriptions returns the members of all groups. Each pending message has one holder.
func (c *clusterChannel) subscriptions() (all []*subscription) {
	for _, g := range c.groups {
		maps.Copy(g.members[0].pending, g.orphans)
		held := make(map[uint64]struct{})
		for _, sub := range g.members {
			maps.DeleteFunc(sub.pending, func(seq uint64, _ struct{}) bool { _, taken := held[seq]; return taken })
			maps.Copy(held, sub.pending)
			sub.state.LastSent = g.lastSent
			all = append(all, sub)
		}
	}
	return all
}
