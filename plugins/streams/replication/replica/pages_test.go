package replica_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

const (
	// pagedMessages is enough for every replica to write two index pages once the stream rests.
	pagedMessages = 33_000
	// secondPage begins the stored page of the 8,192 messages from 8,193 on. A start does not read it.
	secondPage = "\x06\x81\x40\x80\x40\x00\x01\x01\x01"
	rebuilt    = "An index page is unusable"
)

// startPaged starts three replicas that have index pages on their disks and none in memory. The subject of a message is
// "old." and the last two digits of its sequence.
func (c *cluster) startPaged() {
	c.t.Helper()
	c.logBytes = 16 << 10
	c.start("abc")
	c.converge().fillPaged(1, pagedMessages)
	time.Sleep(time.Minute)
	c.converge()
	c.crash("abc", faulty.LoseNothing())
	c.start("abc")
	c.await("current replicas", func() bool {
		for _, s := range c.running() { // digests would load the pages
			if !s.replica.Group().Current() {
				return false
			}
		}
		return c.leader().barrier() == nil
	})
}

func (s *server) fillPaged(first, last int) {
	s.cluster.t.Helper()
	for seq := first; seq <= last; {
		var batch []engine.Message
		for ; seq <= last && len(batch) < 1000; seq++ {
			batch = append(batch, message(fmt.Sprint("old.", seq%100), fmt.Sprintf("<%d>", seq)))
		}
		s.cluster.check((<-s.send(batch...)).Err)
	}
}

// purgeSubject repeats the purge of "old.7" until it succeeds, and expects all replicas to have the right result.
func (c *cluster) purgeSubject(messages uint64) {
	c.t.Helper()
	c.await("the purge", func() bool {
		_, err := c.leader().stream().Purge(c.t.Context(), engine.Purge{Filter: "old.7"})
		return err == nil
	})
	c.converge()
	for _, s := range c.running() {
		if got, want := s.stream().State().Messages, messages-messages/100; got != want {
			c.t.Errorf("%s has %d messages, want %d", s.name, got, want)
		}
		r, err := s.get(engine.Lookup{Select: engine.From, Seq: 12_007})
		if r.Seq != 12_008 || string(r.Payload) != "<12008>" {
			c.t.Errorf("%s continues with message %d, %q: %v", s.name, r.Seq, r.Payload, err)
		}
		_, err = s.get(engine.Lookup{Select: engine.From, Filters: []string{"old.7"}})
		if !errors.Is(err, engine.ErrNotFound) {
			c.t.Errorf("%s has the purged subject: %v", s.name, err)
		}
	}
}

func TestDamagedIndexPageIsRebuiltOnEveryReplica(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.startPaged()
		for _, s := range c.running() {
			c.damage(s.name, secondPage)
		}
		c.purgeSubject(pagedMessages)
		if n := c.Count(rebuilt); n != 3 {
			t.Errorf("%d pages were rebuilt", n)
		}
	})
}

// The page cannot be rebuilt from the local messages then.
func TestReplicaWithDamageToAnIndexPageAndItsMessagesRecovers(t *testing.T) {
	for role, victim := range map[string]func(*cluster) *server{
		"leader": (*cluster).leader, "follower": (*cluster).follower,
	} {
		t.Run(role, func(t *testing.T) {
			inCluster(t, "abc", func(t *testing.T, c *cluster) {
				c.startPaged()
				s := victim(c)
				c.damage(s.name, secondPage)
				c.damage(s.name, "<12008>")
				c.purgeSubject(pagedMessages)
			})
		})
	}
}

func TestReadsOfAnIdleReplicaGetPastDamageToAnIndexPageAndItsMessages(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.startPaged()
		for _, s := range []*server{c.follower(), c.leader()} {
			c.damage(s.name, secondPage)
			c.damage(s.name, "<12008>")
			c.await("the right answer", func() bool {
				r, err := s.get(engine.Lookup{Select: engine.From, Filters: []string{"old.8"}, Seq: 12_000})
				if errors.Is(err, engine.ErrNotFound) || err == nil && string(r.Payload) != "<12008>" {
					t.Fatalf("%s found message %d: %v", s.name, r.Seq, err)
				}
				return err == nil
			})
			c.converge()
		}
	})
}

func TestReplicaCatchesUpFromSourcesWithADamagedIndexPage(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.startPaged()
		behind := c.follower().name
		c.crash(behind, faulty.LoseNothing())
		for _, s := range c.running() {
			c.damage(s.name, secondPage)
		}
		c.leader().fillPaged(pagedMessages+1, pagedMessages+5000)
		time.Sleep(time.Minute)
		c.start(behind)
		c.converge()
		if c.Count(rebuilt) == 0 {
			t.Error("no page was rebuilt")
		}
		c.purgeSubject(pagedMessages + 5000)
	})
}
