//go:build simulation

package simulation

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const storeKey = "trellis.store"

// stream is a stream of the workload. Operations change any of them.
type stream struct {
	*ledger
	w        *world
	inMemory bool
	keepsAll bool    // no message ever leaves it, and it takes publishes of the ledger
	copy     *stream // its mirror, or the stream that sources it; otherwise nil
	config   atomic.Pointer[jetstream.StreamConfig]

	consumers []*consumer
}

// replicas chooses the number of replicas for a new stream.
func (w *world) replicas(d dice) int {
	if w.uses("single replicas") && d.chance(0.7) {
		return 1
	}
	return min(len(w.servers), pick(d, 3, 3, 5))
}

func (w *world) anyStore(d dice) map[string]string {
	if w.tiered() {
		return map[string]string{storeKey: pick(d, mainStore, otherStore, otherStore, otherStore)}
	}
	return map[string]string{storeKey: pick(d, mainStore, otherStore)}
}

// addStream creates a stream in a random store, by default with random replicas. Unless it copies another, it listens
// on NAME.*.
func (w *world) addStream(d dice, config jetstream.StreamConfig) *stream {
	config.Replicas = cmp.Or(config.Replicas, w.replicas(d))
	if config.Mirror == nil && config.Sources == nil {
		config.Subjects = []string{config.Name + ".*"}
		config.Duplicates = 100 * time.Hour
	}
	if config.Storage == jetstream.FileStorage {
		config.Metadata = w.anyStore(d)
	}
	w.await("the creation of "+config.Name, func() error {
		_, err := w.admin.CreateStream(context.Background(), config)
		return err
	})
	return w.adopt(config)
}

// listening returns the configuration of a stream that listens on NAME.*.
func listening(name string) jetstream.StreamConfig {
	return jetstream.StreamConfig{Name: name, Subjects: []string{name + ".*"}, Duplicates: 100 * time.Hour}
}

// safeReplicas is the number of replicas with which a stream survives the loss of any server.
func (w *world) safeReplicas() int { return min(len(w.servers), 3) }

// addFixedStream creates a stream that no operation picks, and for whose sake no fault holds back. So it has enough
// replicas, unless it is in the database.
func (w *world) addFixedStream(config jetstream.StreamConfig) *stream {
	config.Replicas = cmp.Or(config.Replicas, w.safeReplicas())
	w.await("the creation of "+config.Name, func() error {
		_, err := w.admin.CreateStream(context.Background(), config)
		return err
	})
	return w.newStream(config)
}

func (w *world) newStream(config jetstream.StreamConfig) *stream {
	w.logf("stream %s: %d replicas in store %q", config.Name, config.Replicas, config.Metadata[storeKey])
	st := &stream{ledger: w.newLedger(config.Name), w: w, inMemory: config.Storage == jetstream.MemoryStorage}
	st.config.Store(&config)
	return st
}

// adopt makes an existing stream known to operations and faults.
func (w *world) adopt(config jetstream.StreamConfig) *stream {
	st := w.newStream(config)
	w.copies.place(st, placement{})
	w.streams = append(w.streams, st)
	w.await(st.name+" to settle", st.settled)
	w.finally(st.name+" to settle", st.unlessForfeited(st.settled))
	return st
}

// settled succeeds if the stream is where its configuration says, and records that placement.
func (st *stream) settled() error {
	var info struct {
		Config  jetstream.StreamConfig
		Cluster struct {
			Leader   string
			Replicas []jetstream.PeerInfo
			Desired  json.RawMessage
		}
	}
	if err := st.w.request("STREAM.INFO."+st.name, "", &info); err != nil || !st.w.clustered() {
		return err
	}
	servers, want := []string{info.Cluster.Leader}, st.config.Load()
	for _, peer := range info.Cluster.Replicas {
		if !peer.Current {
			return fmt.Errorf("%s is not current", peer.Name)
		}
		servers = append(servers, peer.Name)
	}
	if servers[0] == "" || info.Cluster.Desired != nil || len(servers) != want.Replicas ||
		info.Config.Metadata[storeKey] != want.Metadata[storeKey] {
		return fmt.Errorf("it is on %q, and desires %s", servers, info.Cluster.Desired)
	}
	st.w.tracef("%s is on %v", st.name, servers)
	st.w.copies.place(st, placement{servers: servers, redundant: len(servers) >= 3})
	return nil
}

// update changes the configuration, and waits until that has taken effect.
func (st *stream) update(config jetstream.StreamConfig) {
	w := st.w
	w.copies.place(st, placement{redundant: w.copies.of(st).redundant && config.Replicas >= 3})
	st.config.Store(&config)
	w.await("the update of "+st.name, st.unlessForfeited(func() error {
		_, err := w.admin.UpdateStream(context.Background(), config)
		return err
	}))
	w.await(st.name+" to settle", st.unlessForfeited(st.settled))
}

// publish makes one attempt.
func (st *stream) publish(js jetstream.JetStream, m message) error {
	defer st.w.activity("publish")()
	ack, err := js.Publish(context.Background(), st.name+"."+m.Key, m.payload(), jetstream.WithMsgID(m.ID))
	if err == nil {
		st.acknowledged(m, ack.Sequence)
	}
	return err
}

// startPublisher publishes bursts of messages, and repeats each until it is acknowledged.
func (st *stream) startPublisher(d dice) {
	w, js := st.w, st.w.connect(d)
	w.repeat("publisher "+st.name, 50*time.Millisecond, 2*time.Second, func(d dice) {
		var burst sync.WaitGroup
		for range between(d, 1, 6) {
			m := st.newMessage(d)
			burst.Go(func() {
				w.await("the publish of "+m.ID, st.unlessForfeited(func() error { return st.publish(js, m) }))
			})
		}
		burst.Wait()
	})
	w.finally(st.name+" to take a message", func() error {
		err := st.publish(js, st.newMessage(d))
		if err != nil && st.isForfeited() { // the stream may be gone, or full for lack of its consumer
			config := *st.config.Load()
			config.MaxMsgs = 0
			_, creating := js.CreateOrUpdateStream(context.Background(), config)
			return errors.Join(err, creating)
		}
		return err
	})
}
