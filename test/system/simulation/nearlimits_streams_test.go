//go:build simulation

package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// The error codes of a lack of room.
const (
	accountFull jetstream.ErrorCode = 10002
	serverFull  jetstream.ErrorCode = 10023
	storeFailed jetstream.ErrorCode = 10077
)

// sizedStream is a stream of a run near the limits.
type sizedStream struct {
	tenant   *tenant
	name     string
	inMemory bool
	size     int64 // that fill gives it
	replicas int
	store    string // "" for its usual one
	// adjust, if set, completes its configuration.
	adjust func(*jetstream.StreamConfig)

	servers []string     // as of its last info, the leader first
	bytes   atomic.Int64 // as of its last info, plus the probes since
}

func (st *sizedStream) String() string { return st.tenant.name + "/" + st.name }

func (st *sizedStream) isTiered() bool { return st.name == "TIERED" }

func (st *sizedStream) config() jetstream.StreamConfig {
	config := jetstream.StreamConfig{Name: st.name, Subjects: []string{st.name}, Replicas: st.replicas}
	switch {
	case st.inMemory:
		config.Storage = jetstream.MemoryStorage
	case st.store != "":
		config.Metadata = map[string]string{storeKey: st.store}
	case st.isTiered():
		config.Metadata = map[string]string{storeKey: otherStore}
	}
	if st.adjust != nil {
		st.adjust(&config)
	}
	return config
}

func (st *sizedStream) publish(size int64) error {
	_, err := st.tenant.js.Publish(context.Background(), st.name, make([]byte, size))
	return err
}

func hasCode(err error, codes ...jetstream.ErrorCode) bool {
	refusal, ok := errors.AsType[*jetstream.APIError](err)
	return ok && slices.Contains(codes, refusal.ErrorCode)
}

func lacksRoom(err error) bool { return hasCode(err, accountFull, serverFull, storeFailed) }

func (c *crowdedCluster) create(st *sizedStream) {
	c.await("the creation of "+st.String(), func() error {
		_, err := st.tenant.js.CreateStream(context.Background(), st.config())
		return err
	})
	c.settle(st)
}

func (c *crowdedCluster) update(st *sizedStream) {
	c.await("the update of "+st.String(), func() error {
		_, err := st.tenant.js.UpdateStream(context.Background(), st.config())
		return err
	})
	c.settle(st)
}

func (c *crowdedCluster) delete(st *sizedStream) {
	c.await("the deletion of "+st.String(), func() error {
		err := st.tenant.js.DeleteStream(context.Background(), st.name)
		if errors.Is(err, jetstream.ErrStreamNotFound) { // the response to an earlier attempt was lost
			return nil
		}
		return err
	})
}

// purge empties a stream, and waits until all servers know that.
func (c *crowdedCluster) purge(st *sizedStream) {
	c.await("the purge of "+st.String(), func() error {
		return request(st.tenant.js, "STREAM.PURGE."+st.name, "", new(any))
	})
	c.settle(st)
	time.Sleep(reportDelay)
}

// fill gives a stream its size, at a rate that the uploads of a tiered store can follow.
func (c *crowdedCluster) fill(st *sizedStream) {
	size := min(st.size/16, 128<<10)
	for missing := st.size - st.bytes.Load(); missing >= size; missing -= size {
		c.publishFitting(st, size)
		if st.isTiered() {
			time.Sleep(poll)
		}
	}
	c.settle(st)
}

// publishFitting publishes a message for which there is room.
func (c *crowdedCluster) publishFitting(st *sizedStream, size int64) {
	c.await("a publish to "+st.String(), func() error {
		err := st.publish(size)
		if lacksRoom(err) {
			c.violate(falseRefusal, "%s refuses %d bytes: %v", st, size, err)
		}
		return err
	})
}

// startProbes keeps publishing empty messages. They may get no response, but always fit.
func (c *crowdedCluster) startProbes(st *sizedStream) {
	const storedSize = 40 // about
	c.repeat("probes "+st.String(), 2*poll, 20*poll, func(dice) {
		mayBeFull := c.filling.Load()
		switch err := st.publish(0); {
		case err == nil:
			st.bytes.Add(storedSize)
		case lacksRoom(err) && !mayBeFull && !c.filling.Load():
			c.violate(falseRefusal, "%s refuses a probe: %v", st, err)
		}
	})
}

// isAvailable reports whether a majority of a stream's servers runs.
func (c *crowdedCluster) isAvailable(st *sizedStream) bool {
	return c.down == nil || len(st.servers) >= 3 || !slices.Contains(st.servers, c.down.name)
}

// settle waits until a stream has its replicas and its store, and all replicas on running servers are current.
func (c *crowdedCluster) settle(st *sizedStream) {
	c.await(st.String()+" to settle", func() error {
		var info struct {
			State   jetstream.StreamState
			Cluster struct {
				Leader   string
				Replicas []jetstream.PeerInfo
				Desired  json.RawMessage
			}
		}
		if err := request(st.tenant.js, "STREAM.INFO."+st.name, "", &info); err != nil {
			return err
		}
		servers := []string{info.Cluster.Leader}
		for _, peer := range info.Cluster.Replicas {
			if !peer.Current && (c.down == nil || peer.Name != c.down.name) {
				return fmt.Errorf("%s is not current", peer.Name)
			}
			servers = append(servers, peer.Name)
		}
		// A change of members ends only when a new member on the stopped server has returned.
		isChanging := info.Cluster.Desired != nil && c.down == nil
		if servers[0] == "" || isChanging || len(servers) != st.replicas {
			return fmt.Errorf("it is on %q, and desires %s", servers, info.Cluster.Desired)
		}
		st.servers = servers
		st.bytes.Store(int64(info.State.Bytes))
		return nil
	})
}

// checkStreams checks that every stream with a majority takes a message, and that its replicas become current.
func (c *crowdedCluster) checkStreams() {
	for _, st := range c.streams {
		if c.isAvailable(st) {
			c.publishFitting(st, 100)
			c.settle(st)
		}
	}
}

// checkDisks checks that no server has more bytes in its files than the manual allows.
func (c *crowdedCluster) checkDisks() {
	const raftLogs = 64 << 20 // of one stream, for a member that is away
	for _, s := range c.servers {
		p := s.running()
		if p == nil {
			continue
		}
		p.disks.each(func(medium *faulty.Disk) {
			allowed := c.limits.maxFile + overdraft
			if c.inProgress("absence") {
				allowed += raftLogs
			}
			if used := medium.Used(); used > allowed {
				c.violate(limitPassed, "a store of %s has %d bytes, and max_file is %d", s, used, c.limits.maxFile)
			}
		})
	}
}

// fileBytesOf returns what counts against a tenant's max_file.
func (c *crowdedCluster) fileBytesOf(t *tenant) (bytes int64) {
	for _, st := range c.streams {
		if st.tenant == t && !st.inMemory {
			bytes += st.bytes.Load() * int64(st.replicas)
		}
	}
	return bytes
}

// fileBytesOn returns bounds for what counts against a server's max_file.
func (c *crowdedCluster) fileBytesOn(server string) (least, most int64) {
	for _, st := range c.streams {
		if !st.inMemory && !st.isTiered() && slices.Contains(st.servers, server) {
			least += st.bytes.Load()
		}
	}
	return least, least + 3*c.limits.keepLocal
}
