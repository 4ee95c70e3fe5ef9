//go:build simulation

package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

var _ = register(&finales, action{name: "lost majority", share: 0.25, applies: (*world).clustered, run: loseMajority})

// loseMajority destroys all servers but one. The operator rescues the cluster, and adds empty servers. Streams then owe
// the messages that the survivor's stores held: all of them, or the synced ones if it has lost power since.
func loseMajority(w *world, d dice) {
	var end func()
	var files, synced image
	var powerLosses int32
	strike := func(s *server) {
		p := s.running()
		if p == nil || p.killed.Load() || w.copies.isDamaged() || !w.wiping.Load() && !w.copies.risk() {
			return
		}
		end = w.fault("lost majority", "all but %s", s)
		w.stopping.Store(true)
		killAll(w.without(s), faulty.LoseNothing())
		powerLosses = s.powerLosses.Load()
		files = p.disks.snapshot(faulty.LoseNothing())
		synced = p.disks.snapshot(faulty.LoseUnsynced())
		for _, l := range w.ledgers.Range {
			l.(*ledger).forfeit("the majority is lost")
		}
	}
	var survivor *server
	c, deadline := pick(d, logLine, catchUp, catchUp), time.Now().Add(faultPeriod)
	for end == nil && time.Now().Before(deadline) {
		survivor = w.atCue(d, c, time.Until(deadline), strike)
	}
	if end == nil {
		return
	}
	defer end()
	for _, s := range w.without(survivor) {
		s.awaitExit()
		image{}.writeTo(s.dir)
	}
	time.Sleep(20 * time.Second) // the other faults end
	if survivor.powerLosses.Load() != powerLosses {
		files = synced
	}
	w.salvage(files)
	rescue := func() error {
		defer w.operation("rescue", "on %s", survivor)()
		_, err := w.command(survivor, "cluster", "rescue", "--yes")
		return err
	}
	if d.chance(0.5) {
		_ = rescue() // it fails for streams that the survivor does not hold
	}
	for _, s := range w.without(survivor) {
		s.release()
	}
	w.await("the rescue", func() error {
		if err := retry(20*time.Second, w.healthy); err != nil {
			return errors.Join(err, rescue())
		}
		return nil
	})
}

// salvage makes the streams that belong on every server owe the messages in one server's files.
func (w *world) salvage(files image) {
	for _, st := range w.streams {
		config := st.config.Load()
		if st.keepsAll && !st.inMemory && config.Replicas == len(w.servers) {
			parts := w.storedMessages(files.under(config.Metadata[storeKey]), st.name)
			w.logf("the survivor has %d messages of %s", len(parts), st.name)
			st.forfeit("the majority is lost", parts...)
		}
	}
}

// storedMessages reads a stream's messages from the files of a store.
func (w *world) storedMessages(files image, stream string) (parts []part) {
	ctx, driver := context.Background(), file.Driver{Disk: files.toDisk()}
	settings, err := conformance.Settings(w.t, driver.Describe().Options, `{"dir": "copy"}`)
	must(err)
	store, _, err := driver.Open(ctx, settings, new(conformance.Host))
	must(err)
	collect := func(records []storage.Record) error {
		for _, r := range records {
			var m message
			must(json.Unmarshal(r.Payload, &m))
			parts = append(parts, part{m.ID, m.Part})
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
	return parts
}
