package stan

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/trellismq/trellis/plugins/streaming/importer"
)

// fields holds the fields 1 to 11 of a protobuf message, which covers all that the old server stores.
type fields [12]struct {
	number uint64
	bytes  []byte
}

func (f *fields) text(n int) string { return string(f[n].bytes) }

// decode reads a message, and skips unknown fields. The result refers to record.
func decode(record []byte) (f fields, err error) {
	for len(record) > 0 {
		number, kind, tag := protowire.ConsumeTag(record)
		size := tag
		if tag >= 0 {
			size = protowire.ConsumeFieldValue(number, kind, record[tag:])
		}
		if size < 0 {
			return f, fmt.Errorf("invalid protobuf record: %w", protowire.ParseError(size))
		}
		value := record[tag : tag+size]
		record = record[tag+size:]
		switch {
		case int(number) >= len(f):
		case kind == protowire.VarintType:
			f[number].number, _ = protowire.ConsumeVarint(value)
		case kind == protowire.BytesType:
			f[number].bytes, _ = protowire.ConsumeBytes(value)
		}
	}
	return f, nil
}

// eachValue visits the encoded values of one field of a message that decode has accepted.
func eachValue(record []byte, field protowire.Number, visit func(protowire.Type, []byte)) {
	for len(record) > 0 {
		number, kind, size := protowire.ConsumeField(record)
		if size < 0 {
			return
		}
		if _, _, tag := protowire.ConsumeTag(record); number == field {
			visit(kind, record[tag:size])
		}
		record = record[size:]
	}
}

// repeated returns the values of a repeated field of messages.
func repeated(record []byte, field protowire.Number) (all [][]byte) {
	eachValue(record, field, func(kind protowire.Type, value []byte) {
		if kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
			all = append(all, value)
		}
	})
	return all
}

// numbers returns the values of a repeated field of integers, packed or not.
func numbers(record []byte, field protowire.Number) (all []uint64) {
	eachValue(record, field, func(kind protowire.Type, value []byte) {
		if kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
		}
		for number, size := protowire.ConsumeVarint(value); size > 0; number, size = protowire.ConsumeVarint(value) {
			all, value = append(all, number), value[size:]
		}
	})
	return all
}

// serverInfo is the record that identifies the old server.
type serverInfo struct {
	importer.ImportedInfo
	nodeID string // set once the store has been part of a cluster
}

func decodeServerInfo(record []byte) (*serverInfo, error) {
	f, err := decode(record)
	if err == nil && f.text(serverClusterID) == "" {
		err = errors.New("the server record has no cluster ID")
	}
	return &serverInfo{nodeID: f.text(serverNodeID),
		ClusterID:   f.text(serverClusterID),
		Discovery:   f.text(serverDiscovery),
		Publish:     f.text(serverPublish),
		Subscribe:   f.text(serverSubscribe),
		Unsubscribe: f.text(serverUnsubscribe),
		Close:       f.text(serverClose),
		SubClose:    f.text(serverSubClose)}, err
}

func decodeClient(record []byte) (importer.ImportedClient, error) {
	f, err := decode(record)
	return importer.ImportedClient{
		ID: f.text(clientID), HeartbeatInbox: f.text(clientHeartbeatInbox), ConnID: slices.Clone(f[clientConnID].bytes),
	}, err
}

// decodeMessage returns a message whose Data refers to record.
func decodeMessage(record []byte) (importer.ImportedMessage, error) {
	f, err := decode(record)
	return importer.ImportedMessage{
		Sequence:  f[msgSequence].number,
		Reply:     f.text(msgReply),
		Data:      f[msgData].bytes,
		Timestamp: int64(f[msgTimestamp].number),
	}, err
}

// subscription is the state of a subscription while its records are replayed.
type subscription struct {
	id      uint64
	state   importer.ImportedSubscription // without Pending
	pending map[uint64]struct{}
}

func decodeSubscription(record []byte) (*subscription, error) {
	f, err := decode(record)
	return &subscription{id: f[subID].number, pending: make(map[uint64]struct{}), state: importer.ImportedSubscription{
		ClientID:    f.text(subClientID),
		QueueGroup:  f.text(subQueueGroup),
		Inbox:       f.text(subInbox),
		AckInbox:    f.text(subAckInbox),
		MaxInFlight: int(int32(f[subMaxInFlight].number)),
		AckWait:     int(int32(f[subAckWait].number)),
		DurableName: f.text(subDurableName),
		LastSent:    f[subLastSent].number,
		Durable:     f[subIsDurable].number != 0,
		Closed:      f[subIsClosed].number != 0,
	}}, err
}

func (s *subscription) sent(seq uint64) {
	s.pending[seq] = struct{}{}
	s.state.LastSent = max(s.state.LastSent, seq)
}

func (s *subscription) imported() importer.ImportedSubscription {
	state := s.state
	state.Pending = slices.Sorted(maps.Keys(s.pending))
	// Stores of older versions have neither of the two flags.
	state.Durable = state.Durable || state.DurableName != ""
	state.Closed = state.Closed || state.Durable && state.ClientID == ""
	return state
}
