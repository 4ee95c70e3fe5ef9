package state

import (
	"bytes"
	"errors"
	"strconv"
	"time"

	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// A server may stall at any moment while it ends a session, and its requests may arrive after the client has
// connected elsewhere. Both connections use the same subjects. So the server first reads the sequences that it is about
// to delete or replace, then checks that the session's record is still the one that it knows, and then limits its
// requests to those sequences. The next connection writes the record before anything else.

var errRecordReplaced = errors.New("another connection has replaced the session's record")

// fence has, by stream, a sequence below which no later connection of a session has stored anything. It is nil on a
// standalone server, where a connection always waits for the one before it.
type fence map[string]uint64

// newFence fails with errRecordReplaced unless the session's record still has the sequence seq.
func (a *account) newFence(hash string, seq uint64, streams ...string) (fence, error) {
	if a.manager.config.Standalone || len(streams) == 0 {
		return nil, nil
	}
	f := make(fence)
	for _, stream := range streams {
		info, err := a.js.StreamInfo(stream)
		if err != nil {
			return nil, err
		}
		f[stream] = info.State.LastSeq + 1
	}
	return f, a.checkRecord(hash, seq)
}

// checkRecord fails with errRecordReplaced if a later connection has had the session of the record with a sequence.
func (a *account) checkRecord(hash string, seq uint64) error {
	current, currentSeq, err := a.loadRecord(hash)
	s := a.liveSession(hash)
	isLive := s != nil && s.seq.Load() == seq
	switch {
	case isLive && s.superseded(): // a later session may have ended, and left no record
		return errRecordReplaced
	case current == nil, currentSeq == seq:
		return err
	case isLive && a.manager.stored(current): // the connection has stored it, and missed the response
		return nil
	}
	return errRecordReplaced
}

// purge deletes the messages of a filter that precede a fence.
func (a *account) purge(f fence, stream, filter string) error {
	if f[stream] == 1 { // the stream has never had a message
		return nil
	}
	return a.js.Call(jsclient.StreamPurge, stream, api.PurgeRequest{Subject: filter, Seq: f[stream]}, nil)
}

// discard deletes the consumers, the pages and the held messages of a session, but not its record, which has the
// sequence seq.
func (a *account) discard(r *record, seq uint64, purgeHeld bool) error {
	hash := Hash(r.ID)
	var streams []string
	if r.PubRel != nil || len(r.Shares) > 0 || r.hasPages() {
		streams = append(streams, sessionStream)
	}
	if purgeHeld && !a.manager.config.Standalone { // hardly any session has one, and a get is cheaper than a fence
		held, err := a.js.Message(heldStream, api.MsgGetRequest{Seq: 1, NextFor: a.heldSubjectPrefix(r.ID) + "*"})
		purgeHeld = held != nil || err != nil
	}
	if purgeHeld {
		streams = append(streams, heldStream)
	}
	f, err := a.newFence(hash, seq, streams...)
	if err != nil {
		return err
	}
	var errs []error
	for _, c := range r.Consumers {
		errs = append(errs, a.js.DeleteConsumer(messageStream, c.Durable))
	}
	if r.PubRel != nil {
		errs = append(errs, a.deleteJournal(r.PubRel, hash, seq))
	}
	for key, o := range r.Shares {
		if o.QoS > 0 {
			errs = append(errs, a.leaveShare(key, hash, f))
		}
	}
	if r.hasPages() {
		errs = append(errs, a.purge(f, sessionStream, a.pagePrefix(hash)+"*"))
	}
	if purgeHeld {
		errs = append(errs, a.purge(f, heldStream, a.heldSubjectPrefix(r.ID)+"*"))
	}
	return errors.Join(errs...)
}

// deleteJournal deletes a session's PUBREL consumer. All sessions of a client ID use one name for that, and a deletion
// can have no condition, so it creates the consumer again if a later session has it by then.
func (a *account) deleteJournal(config *api.ConsumerConfig, hash string, seq uint64) error {
	err := a.js.DeleteConsumer(outStream, config.Durable)
	if err != nil || a.manager.config.Standalone {
		return err
	}
	later, laterSeq, err := a.loadRecord(hash)
	if later != nil && laterSeq != seq && later.PubRel != nil {
		_, err = a.js.EnsureConsumer(outStream, later.PubRel)
	}
	return err
}

// retainFenced stores a retained record for the session whose record has the sequence seq, and returns the sequence of
// the retained record. It fails with errRecordReplaced if a later connection has the session. The write expects no
// sequence, because any number of other sessions may write the same subject, and other domains store it too.
func (a *account) retainFenced(subject string, block, payload []byte, hash string, seq uint64) (uint64, error) {
	m := a.manager
	if m.config.Standalone {
		return storedSequence(a.requester.roundTrip("MS", retainedPrefix+subject, block, payload))
	}
	var deadline time.Time
	for {
		err := a.checkRecord(hash, seq)
		if errors.Is(err, errTimeout) { // this server may be stalled, which is when its clients connect elsewhere
			err = a.checkRecord(hash, seq)
		}
		if errors.Is(err, errRecordReplaced) { // no other failure may cost the will
			return 0, err
		}
		if deadline.IsZero() {
			deadline = m.now().Add(a.requester.timeout())
		}
		response, err := a.requester.attempt("MS", retainedPrefix+subject, block, payload)
		if !a.requester.mayRepeat(err, deadline) {
			return retainedSequence(response, err)
		}
		m.sleep(retryInterval) // the client may connect elsewhere meanwhile, so each attempt has its own check
	}
}

// retainedSequence is storedSequence for a will, which fenceWill may have made a duplicate.
func retainedSequence(response []byte, err error) (uint64, error) {
	if err == nil && bytes.Contains(response, []byte(`"duplicate":true`)) {
		return 0, errRecordReplaced
	}
	return storedSequence(response, err)
}

// willID returns the message ID of the retained will of the connection with a release token.
func willID(token string) string { return "will-" + hash(token, 16) }

// fenceWill makes the retained stream drop the will of a connection whose server has not released the session, in case
// that is under way already. It uses the will's message ID up, for a record that clears a reserved subject. It does not
// wait, because the stream's leader may be that server. The record still precedes the new connection's messages.
func (a *account) fenceWill(token string) {
	const reserved = "$MQTT.fence"
	block := a.appendRetainedBlock(nil, retainedSource{subject: reserved}, nil, 0, true)
	block = withField(block, fieldID, willID(token))
	b := newBatch()
	a.requester.request(b, "MS", retainedPrefix+reserved, nil, block, nil, func(_ []byte, err error) {
		if err != nil {
			go a.store(retainedPrefix+reserved, block, nil) // after a failure, the old server's own check remains
		}
	})
	a.requester.send(b)
}

// fenceOpenWill is fenceWill for the will that a sweeper or an ended connection is storing. r may be nil.
func (a *account) fenceOpenWill(r *record) {
	if r != nil && !r.Disconnected.IsZero() && r.OpenWill != nil && r.OpenWill.Retain && r.OpenWill.ID != "" {
		a.fenceWill(r.OpenWill.ID)
	}
}

// withExpectedSequence returns a copy of a header block for a message that replaces the one with a sequence.
func withExpectedSequence(block []byte, previous uint64) []byte {
	return withField(block, fieldExpected, strconv.FormatUint(previous, 10))
}

// withField returns a copy of a header block with one more field.
func withField(block []byte, name, value string) []byte {
	fields := bytes.Clone(bytes.TrimSuffix(block, []byte(crlf)))
	return append(appendField(fields, name, value), crlf...)
}
