//go:build simulation

package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
)

// forfeitAllBut forfeits what depends on other servers than the survivor. It returns the forfeited streams of which the
// survivor has a replica.
func (w *world) forfeitAllBut(survivor *server) (replicated []*stream) {
	whole := make(map[*ledger]bool)
	for _, st := range w.streams {
		servers := w.copies.of(st).servers
		switch {
		case st.inMemory:
		case slices.Equal(servers, []string{survivor.name}):
			whole[st.ledger] = true
		case slices.Contains(servers, survivor.name), st.config.Load().Replicas == len(w.servers):
			replicated = append(replicated, st)
		}
	}
	for _, value := range w.ledgers.Range {
		if l := value.(*ledger); !whole[l] {
			l.forfeit("the majority is lost")
		}
	}
	return replicated
}

// salvage makes a stream owe the messages in one server's files.
func (st *stream) salvage(files image) {
	payloads := st.w.storedMessages(files.under(mainStore), st.name)
	maps.Copy(payloads, st.w.storedMessages(files.under(otherStore), st.name))
	st.w.logf("the survivor has %d messages of %s", len(payloads), st.name)
	if len(payloads) == 0 {
		return
	}
	if st.keepsAll {
		var parts []part
		for _, payload := range payloads {
			m := parseMessage(payload)
			parts = append(parts, part{m.ID, m.Part})
		}
		st.forfeit("the majority is lost", parts...)
	}
	st.w.finally(st.name+" to keep the survivor's messages", func() error { return st.keeps(payloads) })
}

// keeps checks that a stream has some messages, except those that its limits or its consumers may have removed.
func (st *stream) keeps(payloads map[uint64][]byte) error {
	handle, err := st.w.admin.Stream(context.Background(), st.name)
	if err != nil {
		return err
	}
	sequences := slices.Sorted(maps.Keys(payloads))
	config, state := st.config.Load(), handle.CachedInfo().State
	if st.name == expiringStream { // its messages must go, so only their sequences remain
		if state.LastSeq < slices.Max(sequences) {
			return fmt.Errorf("it ends at %d", state.LastSeq)
		}
		return nil
	}
	if config.Retention == jetstream.LimitsPolicy && (config.MaxMsgs > 0 || config.MaxMsgsPerSubject > 0) {
		if state.LastSeq < slices.Max(sequences) || state.Msgs == 0 {
			return fmt.Errorf("it has %d messages up to %d", state.Msgs, state.LastSeq)
		}
		sequences = []uint64{state.LastSeq}
	}
	for _, sequence := range sequences {
		want, known := payloads[sequence]
		if !known || config.Retention != jetstream.LimitsPolicy && !st.awaits(sequence, parseMessage(want)) {
			continue
		}
		got, err := handle.GetMsg(context.Background(), sequence)
		if errors.Is(err, jetstream.ErrMsgNotFound) || err == nil && !bytes.Equal(got.Data, want) {
			st.w.violate(lost, "%s lacks message %d of the survivor", st.name, sequence)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// awaits reports whether a consumer wants a message, and has not acknowledged it.
func (st *stream) awaits(sequence uint64, m message) bool {
	return slices.ContainsFunc(st.consumers, func(c *consumer) bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.wants(m) && !c.answered[sequence]
	})
}

func parseMessage(payload []byte) (m message) {
	must(json.Unmarshal(payload, &m))
	return m
}

// storedMessages reads the payloads of a stream's messages from the files of a store.
func (w *world) storedMessages(files image, stream string) map[uint64][]byte {
	ctx, driver := context.Background(), file.Driver{Disk: files.toDisk()}
	settings, err := conformance.Settings(w.t, driver.Describe().Options, `{"dir": "copy"}`)
	must(err)
	store, _, err := driver.Open(ctx, settings, new(conformance.Host))
	must(err)
	payloads := make(map[uint64][]byte)
	collect := func(records []storage.Record) error {
		for _, r := range records {
			payloads[r.Seq] = bytes.Clone(r.Payload)
		}
		return nil
	}
	must(storage.EachLog(ctx, store, func(l *storage.LogInfo) error {
		if string(l.Label) != "js APP/"+stream+" messages" {
			return nil
		}
		return storage.EachRecord(ctx, store, l.ID, storage.Range{First: 1, Last: storage.MaxSequence}, collect)
	}))
	_, err = store.Close(ctx)
	must(err)
	return payloads
}
