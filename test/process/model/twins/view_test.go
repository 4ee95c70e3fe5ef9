//go:build integration

package twins

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/histories"
)

// view is what a client can see of a twin.
type view struct {
	streams map[string]*streamView
	// received has the messages that have reached the readers in the background, by reader and ID.
	received map[string]map[string][]string
}

type streamView struct {
	info      api.StreamInfo
	messages  []*storedMessage // in order
	consumers map[string]*api.ConsumerInfo
}

// last returns the last message that meets a condition, or an empty one.
func (s *streamView) last(meets func(*storedMessage) bool) *storedMessage {
	for _, m := range slices.Backward(s.messages) {
		if meets(m) {
			return m
		}
	}
	return new(storedMessage)
}

func (s *streamView) has(seq uint64) bool {
	_, found := slices.BinarySearchFunc(s.messages, seq, func(m *storedMessage, seq uint64) int {
		return int(m.seq) - int(seq)
	})
	return found
}

type storedMessage struct {
	seq     uint64
	subject string
	header  nats.Header
	content string // all that must be the same on both twins, apart from the sequence
	text    string // the same with the sequence
}

func newStoredMessage(seq uint64, subject string, header nats.Header, payload []byte) *storedMessage {
	shown := maps.Clone(header)
	delete(shown, "Nats-Stream-Source") // has a time
	if header.Get("Trellis-Forwarded") != "" || header.Get("Trellis-Reason") != "" {
		delete(shown, "Trellis-Forwarded") // these two identify the consumer by the time of its creation
		delete(shown, nats.MsgIdHdr)
	}
	m := &storedMessage{seq: seq, subject: subject, header: header}
	m.content = fmt.Sprintf("%s %v %.20q, %d bytes, sum %x",
		subject, shown, payload, len(payload), crc32.ChecksumIEEE(payload))
	m.text = fmt.Sprint(seq, " ", m.content)
	return m
}

// id is empty for a delete marker.
func (m *storedMessage) id() string { return m.header.Get(histories.IDHeader) }

func (m *storedMessage) msgID() string { return m.header.Get(nats.MsgIdHdr) }

// look returns an error while the servers have not got over a disturbance.
func (tw *twin) look() (view, error) {
	v := view{make(map[string]*streamView), make(map[string]map[string][]string)}
	receive := func(reader, id, text string) {
		if v.received[reader] == nil {
			v.received[reader] = make(map[string][]string)
		}
		v.received[reader][id] = append(v.received[reader][id], text)
	}
	// Origins come first. A message that has left one must then be among the copies.
	for _, name := range slices.SortedFunc(maps.Keys(tw.streams), func(a, b string) int { return len(a) - len(b) }) {
		s, err := tw.lookAt(name)
		if err != nil {
			return v, fmt.Errorf("stream %s: %w", name, err)
		}
		v.streams[name] = s
		for _, m := range s.messages {
			if s.info.Config.Mirror != nil {
				receive(name, m.id(), m.text)
			} else if !isOrigin(name) {
				receive(readerOfCopy(name, m.subject), m.id(), m.content)
			}
		}
	}
	tw.mu.Lock()
	defer tw.mu.Unlock()
	for reader, ids := range tw.pushed {
		for id := range ids {
			receive(reader, id, id)
		}
	}
	return v, nil
}

func isOrigin(stream string) bool { return len(stream) == 1 }

func (tw *twin) lookAt(name string) (*streamView, error) {
	s := &streamView{consumers: make(map[string]*api.ConsumerInfo)}
	if isOrigin(name) {
		var list struct{ Consumers []*api.ConsumerInfo }
		if err := tw.query("CONSUMER.LIST."+name, nil, &list); err != nil {
			return nil, err
		}
		for _, c := range list.Consumers {
			if p := tw.pullers[c.Name]; p != nil && p.hadKeys {
				c.AckFloor.Consumer = 0 // depends on the order among keys
			}
			s.consumers[c.Name] = c
		}
	}
	if err := tw.query("STREAM.INFO."+name, object{"deleted_details": true}, &s.info); err != nil {
		return nil, err
	}
	if err := checkReplicas(&s.info, tw.streams[name].replicas); err != nil {
		return nil, err
	}
	state := &s.info.State
	known := make(map[uint64]*storedMessage)
	var missing []uint64
	for seq := max(1, state.FirstSeq); seq <= state.LastSeq; seq++ {
		if _, isDeleted := slices.BinarySearch(state.Deleted, seq); isDeleted {
			continue
		}
		known[seq] = tw.messages[name][seq]
		if known[seq] == nil {
			missing = append(missing, seq)
		}
	}
	if len(known) != int(state.Messages) {
		return nil, fmt.Errorf("its state contradicts itself: %s", encode(state))
	}
	for seqs := range slices.Chunk(missing, 100) {
		if err := tw.read(name, seqs, known); err != nil {
			return nil, err
		}
	}
	tw.messages[name] = known
	for _, seq := range slices.Sorted(maps.Keys(known)) {
		s.messages = append(s.messages, known[seq])
	}
	return s, nil
}

func (tw *twin) read(stream string, seqs []uint64, into map[uint64]*storedMessage) error {
	inbox, err := tw.conn.SubscribeSync(nats.NewInbox())
	tw.check(err)
	defer func() { tw.check(inbox.Unsubscribe()) }()
	for _, seq := range seqs {
		tw.check(tw.conn.PublishRequest("$JS.API.STREAM.MSG.GET."+stream, inbox.Subject, encode(object{"seq": seq})))
	}
	for range seqs {
		var response struct {
			Message struct {
				Seq        uint64
				Subject    string
				Hdrs, Data []byte
			}
		}
		reply, err := inbox.NextMsg(3 * time.Second)
		if err != nil {
			return err
		}
		if err := decode(reply.Data, &response); err != nil {
			return err
		}
		m := response.Message
		header, err := nats.DecodeHeadersMsg(m.Hdrs)
		tw.check(err)
		into[m.Seq] = newStoredMessage(m.Seq, m.Subject, header, m.Data)
	}
	return nil
}

// comparableMetadata leaves out the reports of a state, and the store, which a disturbance changes.
func comparableMetadata(metadata map[string]string) map[string]string {
	metadata = maps.Clone(metadata)
	maps.DeleteFunc(metadata, func(key, _ string) bool {
		return key == metakey.Store || strings.HasPrefix(key, metakey.ReportPrefix)
	})
	return metadata
}

// lines returns what must be the same on both twins. The ledger compares the messages of the streams with copies.
func (s *streamView) lines() []string {
	config := s.info.Config
	config.Replicas = 0
	config.Metadata = comparableMetadata(config.Metadata)
	lines := []string{string(encode(config))}
	if !isOrigin(config.Name) {
		return lines
	}
	state := s.info.State
	lines = append(lines, fmt.Sprintf("sequences %d to %d, %d bytes, %d subjects",
		state.FirstSeq, state.LastSeq, state.Bytes, state.NumSubjects))
	for _, name := range slices.Sorted(maps.Keys(s.consumers)) {
		if c := s.consumers[name]; !c.Config.Sourcing {
			lines = append(lines, consumerLines(c)...)
		}
	}
	for _, m := range s.messages {
		lines = append(lines, m.text)
	}
	return lines
}

func consumerLines(c *api.ConsumerInfo) []string {
	config := *c.Config
	config.PauseUntil = time.Time{}
	config.Metadata = comparableMetadata(config.Metadata)
	lines := []string{string(encode(config)), fmt.Sprintf("%s: paused %t, bound %t", c.Name, c.Paused, c.PushBound)}
	if config.Push() || config.Metadata[metakey.Forward] != "" {
		return lines // its counts depend on its speed, and on redeliveries after failures
	}
	return append(lines, fmt.Sprintf("%s: delivered %d/%d, floor %d/%d, %d unacknowledged, %d redelivered, %d pending",
		c.Name, c.Delivered.Stream, c.Delivered.Consumer, c.AckFloor.Stream, c.AckFloor.Consumer,
		c.NumAckPending, c.NumRedelivered, c.NumPending))
}
