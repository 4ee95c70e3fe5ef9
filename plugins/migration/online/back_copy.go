package online

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// This file makes, deletes and opens the closed copies on nats-server.

// recordOverhead exceeds what nats-server counts for a message besides its subject, header and payload.
const recordOverhead = 64

// closedConfig returns the configuration of a copy that takes no publishes, and none of whose limits refuses or removes
// something that the restore brings.
func (s *backStream) closedConfig() api.StreamConfig {
	c, original := *s.config, s.original.stream
	c.Metadata = maps.Clone(c.Metadata)
	c.Metadata[metakey.Origin] = fmt.Sprintf("%s %d", original.origin(), original.State.LastSeq)
	if len(c.Subjects) > 0 {
		c.Subjects = []string{closedSubject(s.name)}
	}
	// A sealed stream cannot be created, as reclaim needs it. But a mirror or source must stay stopped.
	c.Sealed = c.Sealed && len(originsOf(&c)) > 0
	if !original.isBlocked() { // the limit may be what blocks it
		c.MaxMsgSize = -1
	}
	if c.MaxConsumers > 0 {
		c.MaxConsumers = max(c.MaxConsumers, len(s.original.consumers))
	}
	for _, m := range s.sources.placeholders {
		c.DenyDelete = false
		if c.MaxMsgs > 0 {
			c.MaxMsgs = max(c.MaxMsgs, c.MaxMsgs+1) // unless that overflows
		}
		if c.MaxBytes > 0 {
			c.MaxBytes = max(c.MaxBytes, c.MaxBytes+int64(len(m.Name)+len(m.Header)+recordOverhead))
		}
	}
	return c
}

// checkReplaceable fails unless a stream of nats-server is a closed copy of the original, with no message of its own.
func (s *backStream) checkReplaceable(copied *streamInfo) error {
	origin, text, _ := strings.Cut(copied.config.Metadata[metakey.Origin], " ")
	last, err := strconv.ParseUint(text, 10, 64)
	wasOpened := copied.takesWrites() && !slices.Equal(copied.config.Subjects, []string{closedSubject(s.name)})
	switch {
	case err != nil || origin != s.original.stream.origin():
		return finalf("nats-server has a stream of this name that this command has not copied from it: check " +
			"--from, or delete that stream on nats-server")
	case wasOpened:
		return finalf("its unfinished copy on nats-server was opened by hand, and may have messages of its own: " +
			"save those, and delete it on nats-server")
	case copied.State.LastSeq > last && slices.ContainsFunc(originsOf(&copied.config), isExternal):
		return finalf("its unfinished copy on nats-server has taken messages from an external upstream, which may " +
			"no longer have them: save those, and delete it on nats-server")
	}
	return nil
}

// discard deletes the closed copy, if there is one.
func (s *backStream) discard(ctx context.Context) error {
	to := s.account.to
	copied, err := to.info(ctx, s.name)
	if errors.Is(err, api.ErrStreamNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := s.checkReplaceable(copied); err != nil {
		return err
	}
	return to.call(ctx, "STREAM.DELETE."+s.name, nil, nil)
}

// copy restores a snapshot of the original as a closed copy. It first discards what an earlier attempt has left.
func (s *backStream) copy(ctx context.Context) error {
	if err := s.discard(ctx); err != nil {
		return err
	}
	request := api.RestoreRequest{Config: s.closedConfig(), State: s.original.stream.State}
	request.State.Lost = nil // nats-server knows fewer of its fields
	if s.defersRetention() {
		request.Config.Retention = api.LimitsRetention
	}
	var err error
	if request.State.LastSeq == 0 && !request.Config.Sealed {
		err = s.create(ctx, &request.Config)
	} else {
		err = s.account.to.restore(ctx, &request, func(w *restoreWriter) error { return s.writeArchive(ctx, w) })
	}
	switch {
	case errors.Is(err, api.ErrStreamNameExistRestoreFailed):
		return s.reclaim(ctx, &request.Config)
	case errors.Is(err, api.ErrClusterNoPeers):
		return fmt.Errorf("%w; see --replicas and --drop-placement", err)
	case err != nil && strings.Contains(err.Error(), "maximum payload size"): // all failed restores have one code
		return fmt.Errorf("%w: raise max_payload on nats-server", err)
	case err != nil && strings.Contains(err.Error(), "maximum consumers limit"): // the plan has checked the account's
		return fmt.Errorf("%w: %s", err, raiseMaxConsumers)
	case err != nil:
		return err
	}
	s.standing = copying
	s.restoredAt = time.Now()
	return nil
}

// finishCopy undoes what only the restore has needed.
func (s *backStream) finishCopy(ctx context.Context) error {
	if err := s.removePlaceholders(ctx); err != nil {
		return err
	}
	if err := s.persist(ctx, s.restoreFilters); err != nil {
		return err
	}
	if !s.defersRetention() {
		return nil
	}
	if err := s.persist(ctx, s.restoreRetention); err != nil {
		return err
	}
	_, err := s.awaitRestored(ctx) // the retention must be in effect before a mirror or source links to the copy
	return err
}

// create copies a stream that has never had a message. A restore would purge it, after which nats-server ignores the
// start of a mirror, and does not find the first message by its subject.
func (s *backStream) create(ctx context.Context, config *api.StreamConfig) error {
	to := s.account.to
	if err := to.call(ctx, "STREAM.CREATE."+s.name, config, nil); err != nil {
		return err
	}
	for _, i := range s.original.consumers {
		request := map[string]any{"stream_name": s.name, "config": new(s.consumerConfig(i.config))}
		if err := to.call(ctx, "CONSUMER.CREATE."+s.name+"."+i.Name, request, nil); err != nil {
			return err
		}
	}
	s.written = new(transfer.Checksum)
	return nil
}

// reclaim prepares another attempt after a name was found taken. A failed restore leaves a cluster with a name that no
// server answers for, so its mark cannot be read. But the cluster accepts a creation only with the same configuration,
// which has the mark.
func (s *backStream) reclaim(ctx context.Context, config *api.StreamConfig) error {
	err := s.account.to.call(ctx, "STREAM.CREATE."+s.name, config, nil)
	switch {
	case errors.Is(err, api.ErrStreamNameExist), errors.Is(err, api.ErrStreamInvalidConfig):
		return finalf("nats-server has a stream of this name that the command does not recognize as its own: if " +
			"that is only left from an interrupted run, delete it on nats-server")
	case err != nil:
		return err
	}
	return errors.New("an interrupted restore has left its name on nats-server")
}

// writeArchive writes the original's archive as nats-server needs it.
func (s *backStream) writeArchive(ctx context.Context, to *restoreWriter) error {
	w := &archiveWriter{stream: s, to: to, placeholders: s.sources.placeholders}
	for item, err := range s.account.from.snapshot(ctx, s.name, true) {
		switch {
		case err != nil:
		case item.Kind == archive.State:
			err = w.begin(item.Document)
		case item.Kind == archive.Consumer:
			err = w.addConsumer(item)
		default:
			err = w.addMessage(item)
		}
		if err != nil {
			return err
		}
	}
	s.written = &w.checksum
	return w.end()
}

// archiveWriter rewrites one archive.
type archiveWriter struct {
	stream       *backStream
	to           *restoreWriter
	first        uint64         // the sequence below which the stream has no messages
	consumers    int            // that are still to come
	placeholders []archive.Item // that are still to come
	checksum     transfer.Checksum
}

func (w *archiveWriter) begin(document []byte) error {
	var now streamInfo
	if err := json.Unmarshal(document, &now.State); err != nil {
		return err
	}
	planned, state := w.stream.original, &now.State
	if state.LastSeq != planned.stream.State.LastSeq {
		return changed(differentf("the last sequence is %d, not %d", state.LastSeq, planned.stream.State.LastSeq))
	}
	w.first, w.consumers = now.first(), len(planned.consumers)
	state.Consumers = w.consumers
	if state.LastSeq > 0 {
		state.FirstSeq = w.first
	}
	if len(w.placeholders) > 0 {
		state.FirstSeq = min(state.FirstSeq, w.placeholders[0].Seq)
	}
	document, err := json.Marshal(state)
	if err != nil {
		return err
	}
	return w.to.begin(document)
}

// archivedConsumer is the document of a consumer in an archive.
type archivedConsumer struct {
	Config api.ConsumerConfig `json:"config"`
	State  struct {
		Delivered   api.SequencePair           `json:"delivered"`
		AckFloor    api.SequencePair           `json:"ack_floor"`
		Pending     map[uint64]json.RawMessage `json:"pending,omitempty"`
		Redelivered map[uint64]uint64          `json:"redelivered,omitempty"`
	} `json:"state"`
}

func (w *archiveWriter) addConsumer(item *archive.Item) error {
	planned := w.stream.original.consumer(item.Name)
	if planned == nil { // it does not move, or is new, which the verification reports
		return nil
	}
	var c archivedConsumer
	if err := json.Unmarshal(item.Document, &c); err != nil {
		return finalf("consumer %q: %w", item.Name, err)
	}
	c.Config = w.stream.consumerConfig(c.Config)
	if w.stream.defersFilter(planned) {
		c.Config.FilterSubject = closedSubject(w.stream.name) + ".for-" + item.Name
		c.Config.FilterSubjects = nil
	}
	c.Config.Stamp() // a restore does not record the API level that the consumer needs
	// nats-server starts a consumer before the stream's first message, and silently drops a state that is behind that.
	c.State.Delivered.Stream = max(c.State.Delivered.Stream, w.first-1)
	c.State.AckFloor.Stream = max(c.State.AckFloor.Stream, w.first-1)
	maps.DeleteFunc(c.State.Pending, func(seq uint64, _ json.RawMessage) bool { return seq < w.first })
	document, err := json.Marshal(&c)
	if err != nil {
		return err
	}
	w.consumers--
	return w.to.addConsumer(item.Name, document)
}

// consumerConfig returns the configuration that a consumer gets on nats-server.
func (s *backStream) consumerConfig(c api.ConsumerConfig) api.ConsumerConfig {
	c.Metadata = userMetadata(c.Metadata)
	switch replicas := s.config.Replicas; { // with 0, a consumer has those of its stream
	case replicas != s.original.stream.config.Replicas: // --replicas applies to it too
		c.Replicas = 0
	case c.Replicas > replicas: // the stream was scaled down, and nats-server refuses the difference
		c.Replicas = 0
	case c.Replicas < replicas && s.config.Retention != api.LimitsRetention: // likewise, after it was scaled up
		c.Replicas = 0
	}
	return c
}

func (w *archiveWriter) addMessage(item *archive.Item) error {
	if err := w.catchUp(item.Seq); err != nil {
		return err
	}
	m := w.stream.restored(item)
	w.checksum.Add(m)
	w.stream.back.migration.copied.add(m)
	return w.to.addMessage(item)
}

// restored turns a message of the original into that of the copy, in place.
func (s *backStream) restored(item *archive.Item) *transfer.Message {
	if len(s.config.Sources) > 0 {
		s.sources.eraseIdentity(item.Header)
	}
	if s.disarmsTTLs {
		disarmTTL(item.Header)
	}
	return messageOf(item)
}

// catchUp writes what has to precede a sequence.
func (w *archiveWriter) catchUp(seq uint64) error {
	if w.consumers > 0 {
		return changed(differentf("a consumer is gone"))
	}
	for len(w.placeholders) > 0 && w.placeholders[0].Seq < seq {
		if err := w.to.addMessage(&w.placeholders[0]); err != nil {
			return err
		}
		w.placeholders = w.placeholders[1:]
	}
	return nil
}

func (w *archiveWriter) end() error {
	if err := w.catchUp(w.stream.original.stream.State.LastSeq + 1); err != nil {
		return err
	}
	return w.to.close()
}

// open gives a verified copy its subjects and limits, and removes its mark.
func (s *backStream) open(ctx context.Context) error {
	if s.standing == moved {
		return nil
	}
	return s.persist(ctx, func(ctx context.Context) error {
		return s.account.to.call(ctx, "STREAM.UPDATE."+s.name, s.config, nil)
	})
}
