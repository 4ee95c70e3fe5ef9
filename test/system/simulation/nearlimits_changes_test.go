//go:build simulation

package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// changesNearLimits run one after another. Those that need all servers start the stopped one first.
var changesNearLimits = []func(*crowdedCluster, dice){
	(*crowdedCluster).stepDown, (*crowdedCluster).stopLeader, (*crowdedCluster).stopLeader,
	(*crowdedCluster).startStopped, (*crowdedCluster).refillWhileAway, (*crowdedCluster).scale,
	(*crowdedCluster).replacePeer, (*crowdedCluster).restore, (*crowdedCluster).moveStore,
	(*crowdedCluster).exhaust, (*crowdedCluster).place, (*crowdedCluster).removeFollowingStream,
}

// anyStream prefers the tiered stream.
func (c *crowdedCluster) anyStream(d dice) *sizedStream {
	if c.limits.tiered && d.chance(0.6) {
		return c.streams[slices.IndexFunc(c.streams, (*sizedStream).isTiered)]
	}
	return pick(d, c.streams...)
}

// slowUploads may make uploads much slower than a copy or a restore, until end is called.
func (c *crowdedCluster) slowUploads(d dice) (end func()) {
	if c.limits.tiered && d.chance(0.5) {
		c.logf("uploads are slow")
		c.objects.uploadDelay.Store(int64(between(d, poll, 5*poll)))
	}
	return func() { c.objects.uploadDelay.Store(0) }
}

func (c *crowdedCluster) stepDown(d dice) {
	st := c.anyStream(d)
	defer c.operation("step down", "%s", st)()
	_ = request(st.tenant.js, "STREAM.LEADER.STEPDOWN."+st.name, "", new(any)) // it may have no other replica
}

func (c *crowdedCluster) stopLeader(d dice) {
	c.startStopped(d)
	c.stop(d, c.anyStream(d).servers[0])
}

// stop ends a server, which stays down until startStopped.
func (c *crowdedCluster) stop(d dice, name string) {
	c.down = c.servers[slices.IndexFunc(c.servers, func(s *server) bool { return s.name == name })]
	how := pick(d, "kill", "shutdown", "lame duck")
	defer c.operation(how, "%s", name)()
	c.down.hold(func(p *process) {
		switch how {
		case "kill":
			p.kill(faulty.LoseNothing())
		case "shutdown":
			p.signal(syscall.SIGTERM)
		default:
			p.signal(syscall.SIGUSR2)
		}
	})
	c.down.awaitExit()
}

func (c *crowdedCluster) startStopped(dice) {
	if c.down == nil {
		return
	}
	defer c.operation("return", "%s", c.down)()
	c.down.release()
	c.down = nil
	c.await("all servers to be healthy", c.healthy)
	c.checkStreams()
}

// refillWhileAway lets a follower miss all of a stream.
func (c *crowdedCluster) refillWhileAway(d dice) {
	c.startStopped(d)
	st := c.anyStream(d)
	if st.replicas < 3 {
		return
	}
	defer c.operation("absence", "%s", st)()
	c.purge(st)
	c.stop(d, st.servers[1])
	c.fill(st)
	c.startStopped(d)
	time.Sleep(time.Minute) // the Raft logs are trimmed, and their files reclaimed
}

// scale takes a stream with three replicas down and up again.
func (c *crowdedCluster) scale(d dice) {
	c.startStopped(d)
	st := c.anyStream(d)
	if st.replicas < 3 {
		return
	}
	defer c.operation("scale", "%s", st)()
	defer c.slowUploads(d)()
	for _, st.replicas = range []int{pick(d, 1, 2), 3} {
		c.update(st)
		c.checkStreams()
	}
}

func (c *crowdedCluster) replacePeer(d dice) {
	c.startStopped(d)
	st := c.anyStream(d)
	if st.replicas == len(c.servers) {
		return
	}
	peer := pick(d, st.servers...)
	defer c.operation("replace peer", "%s of %s", peer, st)()
	defer c.slowUploads(d)()
	c.await("the replacement of "+peer, func() error {
		err := request(st.tenant.js, "STREAM.PEER.REMOVE."+st.name, `{"peer": "`+peer+`"}`, new(any))
		c.settle(st)
		if slices.Contains(st.servers, peer) {
			return fmt.Errorf("it is still a member: %v", err)
		}
		return nil
	})
}

// restore deletes a stream, and restores its backup at once.
func (c *crowdedCluster) restore(d dice) {
	c.startStopped(d)
	st := c.anyStream(d)
	defer c.operation("restore", "%s", st)()
	defer c.slowUploads(d)()
	if st.inMemory {
		c.delete(st)
		c.create(st)
		c.fill(st)
		return
	}
	var description json.RawMessage
	var chunks [][]byte
	c.await("the backup of "+st.String(), func() (err error) {
		description, chunks, err = st.backUp()
		return err
	})
	before := st.bytes.Load()
	c.delete(st)
	c.await("the restore of "+st.String(), func() error {
		err := st.restore(description, chunks)
		if lacksRoom(err) {
			c.violate(falseRefusal, "%s cannot be restored: %v", st, err)
		}
		return err
	})
	c.settle(st)
	if after := st.bytes.Load(); after < before-before/100 { // probes follow the backup
		c.violate(lost, "%s had %d bytes, and has %d after its restore", st, before, after)
	}
}

func (st *sizedStream) backUp() (description json.RawMessage, chunks [][]byte, err error) {
	inbox, err := st.tenant.js.Conn().SubscribeSync(nats.NewInbox())
	if err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, inbox.Unsubscribe()) }()
	var response struct {
		Config json.RawMessage `json:"config"`
		State  json.RawMessage `json:"state"`
	}
	err = request(st.tenant.js, "STREAM.SNAPSHOT."+st.name, `{"deliver_subject":"`+inbox.Subject+`"}`, &response)
	for err == nil {
		var m *nats.Msg
		m, err = inbox.NextMsg(time.Minute)
		if err != nil || len(m.Data) == 0 {
			break
		}
		chunks = append(chunks, m.Data)
		if m.Reply != "" {
			err = m.Respond(nil)
		}
	}
	if err != nil {
		return nil, nil, err
	}
	description, err = json.Marshal(response)
	return description, chunks, err
}

func (st *sizedStream) restore(description json.RawMessage, chunks [][]byte) error {
	var response struct {
		Subject string `json:"deliver_subject"`
	}
	if err := request(st.tenant.js, "STREAM.RESTORE."+st.name, string(description), &response); err != nil {
		return err
	}
	for _, chunk := range append(chunks, nil) {
		reply, err := st.tenant.js.Conn().Request(response.Subject, chunk, time.Minute)
		if err != nil {
			return err
		}
		var result struct{ Error *jetstream.APIError }
		if json.Unmarshal(reply.Data, &result) == nil && result.Error != nil {
			return result.Error
		}
	}
	return nil
}

// moveStore takes a stream to the other store and back. The tiered stream does not fit there.
func (c *crowdedCluster) moveStore(d dice) {
	c.startStopped(d)
	st := c.anyStream(d)
	if st.inMemory {
		return
	}
	defer c.operation("move store", "%s", st)()
	if !st.isTiered() {
		for _, st.store = range []string{otherStore, mainStore} {
			c.update(st)
		}
		return
	}
	config := st.config()
	config.Metadata[storeKey] = mainStore
	c.await("the refusal of the move", func() error {
		_, err := st.tenant.js.UpdateStream(context.Background(), config)
		if err == nil {
			c.violate(limitPassed, "%s may move into a store that is too small", st)
		}
		if strings.Contains(err.Error(), "max_file") {
			return nil
		}
		return err
	})
}

// addTemporary creates a stream that the caller removes again.
func (c *crowdedCluster) addTemporary(st *sizedStream) (remove func()) {
	c.create(st)
	c.streams = append(c.streams, st)
	return func() {
		c.delete(st)
		c.streams = slices.DeleteFunc(c.streams, func(other *sizedStream) bool { return other == st })
	}
}

// exhaust publishes to a new stream until that is refused. The account or the server must then be at its limit, and
// neither beyond it.
func (c *crowdedCluster) exhaust(d dice) {
	st := &sizedStream{tenant: pick(d, c.limits.tenants...), name: "FILL", replicas: 1}
	defer c.operation("exhaust", "%s", st)()
	remove := c.addTemporary(st)
	time.Sleep(reportDelay)
	c.filling.Store(true)
	size := c.limits.maxFile / 128
	tolerance := 2*size + 8<<10 // a message, and the probes of a second
	var refusal error
	for !lacksRoom(refusal) {
		refusal = st.publish(size)
	}
	c.settle(st)
	beyondAccount := c.fileBytesOf(st.tenant) - st.tenant.maxFile
	least, most := c.fileBytesOn(st.servers[0])
	switch {
	case beyondAccount > tolerance, least > c.limits.maxFile+tolerance:
		c.violate(limitPassed, "%s is %d bytes beyond its limit, and %s holds %d of %d",
			st.tenant.name, beyondAccount, st.servers[0], least, c.limits.maxFile)
	case hasCode(refusal, accountFull) && beyondAccount < -tolerance:
		c.violate(falseRefusal, "%s has %d bytes left: %v", st.tenant.name, -beyondAccount, refusal)
	case !hasCode(refusal, accountFull) && most < c.limits.maxFile-tolerance:
		c.violate(falseRefusal, "%s holds %d of %d bytes: %v", st.servers[0], most, c.limits.maxFile, refusal)
	}
	remove()
	time.Sleep(reportDelay)
	c.filling.Store(false)
}

// place checks that a new stream avoids a server that has less than half the room of another.
func (c *crowdedCluster) place(d dice) {
	st := &sizedStream{tenant: pick(d, c.limits.tenants...), name: "NEW", replicas: 1}
	defer c.operation("place", "%s", st)()
	time.Sleep(reportDelay)
	defer c.addTemporary(st)()
	used, _ := c.fileBytesOn(st.servers[0])
	for _, s := range c.servers {
		_, most := c.fileBytesOn(s.name)
		if s != c.down && (c.limits.maxFile-used)*21/10 < c.limits.maxFile-most {
			c.violate(misplaced, "%s is on %s with %d bytes, although %s has %d", st, st.servers[0], used, s, most)
		}
	}
}

// removeFollowingStream ends a mirror or source of an interest stream while one of their servers is down. Its consumer
// must then retain no message.
func (c *crowdedCluster) removeFollowingStream(d dice) {
	c.startStopped(d)
	tenant, isMirror := pick(d, c.limits.tenants...), d.chance(0.3)
	upstream := &sizedStream{tenant: tenant, name: "UP", replicas: pick(d, 1, 1, 3)}
	upstream.adjust = func(config *jetstream.StreamConfig) { config.Retention = jetstream.InterestPolicy }
	follower := &sizedStream{tenant: tenant, name: "DOWN", replicas: pick(d, 1, 1, 3)}
	follower.adjust = func(config *jetstream.StreamConfig) {
		config.Subjects = nil
		if isMirror {
			config.Mirror = &jetstream.StreamSource{Name: upstream.name}
		} else {
			config.Sources = []*jetstream.StreamSource{{Name: upstream.name}}
		}
	}
	defer c.operation("remove source", "%s, mirror: %t", follower, isMirror)()
	defer c.addTemporary(upstream)()
	c.create(follower)
	c.await("the first copy", func() error {
		err := upstream.publish(10)
		c.settle(follower)
		if follower.bytes.Load() == 0 {
			return fmt.Errorf("there is none: %v", err)
		}
		return nil
	})
	c.stop(d, pick(d, upstream, follower).servers[0])
	if !isMirror && c.isAvailable(follower) && d.chance(0.4) {
		follower.adjust = nil
		c.update(follower)
		defer c.delete(follower)
	} else {
		c.delete(follower)
	}
	if !c.isAvailable(upstream) {
		c.startStopped(d)
	}
	c.await("the consumer of "+follower.String()+" to go", func() error {
		err := upstream.publish(10)
		c.settle(upstream)
		if retained := upstream.bytes.Load(); retained > 0 {
			return fmt.Errorf("%s retains %d bytes", upstream, retained)
		}
		return err
	})
}
