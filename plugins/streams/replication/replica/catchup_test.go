package replica_test

import (
	"bytes"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

const (
	caughtUp = "Replica has caught up"
	restored = "Replica has repaired its state"
	diverged = "cannot apply a committed entry"
)

// messageLog is the ID of the stream's message log.
var messageLog = storage.LogID(append(streamID[:], 1))

func TestWipedServerCatchesUpWhileTheStreamChanges(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.settings.MaxPerSubject, c.inMemory = 300, "abc"
		c.start("abc")
		leader := c.converge()
		leader.fill(40_000, 100)
		consumer := leader.addConsumer("c", engine.ConsumerSettings{})
		wiped := c.follower().name
		c.wipe(wiped)
		c.start(wiped)
		for !c.server(wiped).replica.Group().Current() {
			leader.fill(150, 100) // each also removes the oldest message of its subject
			_, err := leader.stream().Purge(t.Context(), engine.Purge{Filter: "fill.7"})
			c.check(err)
			_, err = leader.fetch(consumer, 10)
			c.check(err)
		}
		time.Sleep(2 * time.Second) // for a state check
		c.expectEqualContents(int(leader.stream().State().Messages))
		if c.Count(caughtUp) != 1 || c.Count(diverged) != 0 {
			t.Errorf("it took %d copies", c.Count(caughtUp))
		}
	})
}

func TestCopyHasCheckpoints(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *cluster) {
		c.inMemory = "ab"
		c.start("ab")
		c.converge().fill(3000, 10)
		c.setMembers("abc")
		c.start("c")
		c.await("the copy", func() bool { return c.Count(caughtUp) > 0 })
		checkpointLog := storage.LogID(append(streamID[:], 4))
		if logs, _ := c.server("c").store.Logs(t.Context(), checkpointLog, 1); logs[0].ID != checkpointLog {
			t.Error("the copy has no checkpoint log")
		}
		c.converge().fill(5000, 10)
		c.check(c.leader().stream().Remove(t.Context(), 7, false))
		c.converge()
		c.crash("c", faulty.LoseNothing())
		c.start("c")
		if c.expectEqualContents(7999); c.Count("Checkpoint is unusable") > 0 {
			t.Error("the checkpoints do not match the messages")
		}
	})
}

func TestInterruptedCatchUpResumes(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *cluster) {
		const messages, size = 600, 10 << 10
		c.inMemory = "ab"
		c.start("ab")
		c.converge().fill(messages, size)
		c.setMembers("abc")
		c.start("c")
		copied := func() uint64 {
			logs, err := c.server("c").store.Logs(t.Context(), messageLog, 1)
			c.check(err)
			return logs[0].Count
		}
		for copied() < messages/2 {
			time.Sleep(100 * time.Microsecond)
		}
		c.net.Isolate("c")
		time.Sleep(time.Second)
		session, _ := c.server("c").store.Session()
		c.check(session.Sync(t.Context()))
		c.crash("c", faulty.LoseUnsynced())
		c.start("c")
		kept := copied()
		if kept < messages/2 || kept == messages {
			t.Fatalf("the copy was interrupted with %d messages", kept)
		}
		if _, err := c.server("c").get(engine.Lookup{Seq: 1}); err == nil {
			t.Error("an incomplete replica served a message")
		}
		c.net.HealAll()
		c.expectEqualContents(messages)
		written := c.server("c").store.Status().Counts.Bytes
		if missing := (messages - kept) * size; written > missing+missing/4 {
			t.Errorf("it wrote %d bytes after the restart, but lacked only %d", written, missing)
		}
	})
}

func TestLaggingReplicaCopiesOnlyWhatChanged(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.logBytes = 16 << 10
		c.start("abc")
		leader, ctx := c.converge(), t.Context()
		leader.fill(1000, 1000)
		doomed := leader.addConsumer("deleted meanwhile", engine.ConsumerSettings{})
		c.converge()
		behind := c.follower().name
		c.crash(behind, faulty.LoseNothing())
		c.check(doomed.Delete(ctx))
		_, err := leader.stream().Purge(ctx, engine.Purge{Before: 101})
		c.check(err)
		c.check(leader.stream().Remove(ctx, 500, false))
		c.check(leader.stream().Remove(ctx, 1000, false))
		c.outrun(leader, 200)
		c.start(behind)
		c.expectEqualContents(1098)
		if written := c.server(behind).store.Status().Counts.Bytes; c.Count(caughtUp) != 1 || written > 500_000 {
			t.Errorf("%d copies wrote %d bytes", c.Count(caughtUp), written)
		}
	})
}

// outrun publishes messages until the leader's Raft log no longer serves a server that is down.
func (c *cluster) outrun(leader *server, messages int) {
	c.t.Helper()
	c.await("the leader to miss a server", func() bool {
		for _, m := range leader.replica.Group().Status().Members {
			if !m.Online {
				return true
			}
		}
		return false
	})
	applied := leader.replica.Group().Status().Applied
	for range messages / 10 {
		leader.fill(10, 1000)
	}
	c.await("the log to be trimmed", func() bool { return leader.replica.Group().Status().FirstIndex > applied+1 })
}

// findOnDisk returns the places of a text in a disk's files.
func findOnDisk(d *faulty.Disk, text string) (places map[string][]int64) {
	places = make(map[string][]int64)
	for name := range d.Files() {
		data := d.Bytes(name)
		for offset := 0; ; offset++ {
			i := bytes.Index(data[offset:], []byte(text))
			if i < 0 {
				break
			}
			offset += i
			places[name] = append(places[name], int64(offset))
		}
	}
	return places
}

// damage flips a bit in every copy of a text on a server's disk.
func (c *cluster) damage(name, text string) {
	c.t.Helper()
	places := findOnDisk(c.disks[name], text)
	if len(places) == 0 {
		c.t.Fatalf("%q is not on the disk of %s", text, name)
	}
	for file, offsets := range places {
		for _, offset := range offsets {
			c.check(c.disks[name].Flip(file, offset, 1))
		}
	}
}

// settle stores a marked message, and enough others that it leaves the journal and the Raft log.
func (c *cluster) settle(text string) (seq uint64) {
	c.t.Helper()
	leader := c.converge()
	leader.fill(10, 100)
	seq = leader.publish("marked", text)
	for range 30 {
		leader.fill(20, 1000)
	}
	time.Sleep(time.Minute)
	c.converge()
	return seq
}

func TestDamagedMessageIsFetchedFromAPeer(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.logBytes = 16 << 10
		c.start("abc")
		seq := c.settle("precious payload")
		for _, s := range []*server{c.leader(), c.follower()} {
			c.damage(s.name, "precious payload")
			for range 2 {
				r, err := s.get(engine.Lookup{Seq: seq})
				if string(r.Payload) != "precious payload" {
					t.Errorf("%s returned %q: %v", s.name, r.Payload, err)
				}
				clear(r.Payload) // it belongs to the reader, and an encrypted store decrypts it in place
			}
			if lost := s.stream().Lost(); len(lost.Ranges) > 0 {
				t.Errorf("%s reports the loss %+v", s.name, lost)
			}
		}
		if repairs := c.Count("Replaced damaged messages"); repairs != 2 || c.Count(caughtUp) > 0 {
			t.Errorf("there were %d repairs and %d copies", repairs, c.Count(caughtUp))
		}
		c.expectEqualContents(611)
	})
}

func TestDamageFoundByScrubbingIsRepaired(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.logBytes = 16 << 10
		c.start("abc")
		c.settle("precious payload")
		s := c.follower()
		c.damage(s.name, "precious payload")
		for cursor := []byte(nil); ; {
			slice, err := s.store.Check(t.Context(), cursor, 1<<30)
			c.check(err)
			if cursor = slice.Cursor; cursor == nil {
				break
			}
		}
		c.await("the repair", func() bool { return len(findOnDisk(s.disk, "precious payload")) > 0 })
	})
}

func TestReplicaThatStartsWithDamageIsRepairedWithoutACopy(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.logBytes = 16 << 10
		c.start("abc")
		c.settle("precious payload")
		c.crash("abc", faulty.LoseNothing())
		c.damage("a", "precious payload") // a is the preferred leader
		c.start("abc")
		c.expectEqualContents(611)
		if c.Count(caughtUp) != 0 || c.Count(restored) != 1 {
			t.Errorf("there were %d copies and %d repairs", c.Count(caughtUp), c.Count(restored))
		}
	})
}

func TestRescueGivesUpDamagedMessages(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.logBytes = 16 << 10
		c.start("abc")
		seq := c.settle("precious payload")
		c.crash("abc", faulty.LoseNothing())
		c.damage("a", "precious payload")
		c.start("a")
		c.check(c.server("a").replica.Group().Rescue(t.Context()))
		c.leader().publish("a", "after the rescue")
		kept := c.leader().contents()
		if kept[seq] != "" || kept[1] == "" || kept[611] == "" {
			t.Errorf("the rescue kept %d messages", len(kept))
		}
		c.start("bc")
		c.expectEqualContents(len(kept))
	})
}

func TestReplicaThatDiffersCatchesUpAnew(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.start("abc")
		c.converge().fill(10, 10)
		c.converge()
		c.restartWith(storage.Op{Kind: storage.Remove, Log: messageLog, Ranges: []storage.Range{{First: 5, Last: 5}}})
		c.leader().publish("a", "leads to a check")
		c.expectEqualContents(11)
		if c.Count("differs from the leader's") != 1 {
			t.Error("the difference was not reported")
		}
	})
}

// restartWith restarts a follower after writing to its store behind its back.
func (c *cluster) restartWith(ops ...storage.Op) {
	c.t.Helper()
	name := c.follower().name
	c.crash(name, faulty.LoseNothing())
	s, err := c.boot(name)
	c.check(err)
	c.check(enginetest.NewWriter(&enginetest.Store{Store: s.store}).Write(ops))
	c.check(s.openReplica())
}

func TestReplicaThatReturnsDifferentToAnIdleStreamIsCompared(t *testing.T) {
	removal := storage.Op{Kind: storage.Remove, Log: messageLog, Ranges: []storage.Range{{First: 5, Last: 5}}}
	// The check document of a history that has had more checks: no erasures, no limits.
	check := storage.Document{Key: []byte("k/" + streamID.String()), Value: make([]byte, 8), Revision: 1000}
	for name, ops := range map[string][]storage.Op{
		"same number of checks": {removal},
		"more checks":           {removal, {Kind: storage.Put, Document: check}},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, "abc", func(t *testing.T, c *cluster) {
				c.start("abc")
				c.converge().fill(10, 10)
				time.Sleep(time.Minute)
				c.restartWith(ops...)
				c.await("the comparison", func() bool { return c.Count("differs from the leader's") > 0 })
				c.expectEqualContents(10)
			})
		})
	}
}

func TestSecureEraseReachesEveryDisk(t *testing.T) {
	for _, mode := range []string{"following", "catching up", "trimmed"} {
		t.Run(mode, func(t *testing.T) {
			inCluster(t, "abc", func(t *testing.T, c *cluster) {
				c.logBytes = 16 << 10
				c.start("abc")
				leader := c.converge()
				var seqs []uint64
				for i := range 3 { // the first, a middle and the last message
					seqs = append(seqs, leader.publish("a", fmt.Sprint("top secret ", i)))
					if i < 2 {
						leader.fill(2, 10)
					}
				}
				c.converge()
				away := c.follower().name
				switch mode {
				case "catching up":
					c.crash(away, faulty.LoseNothing())
				case "trimmed": // the entries are in a segment that is still in use
					applied := leader.replica.Group().Status().Applied
					for range 10 {
						leader.fill(1, 1000)
					}
					if c.converge(); leader.replica.Group().Status().FirstIndex <= applied {
						t.Fatal("the log was not trimmed")
					}
				}
				for _, seq := range seqs {
					c.check(leader.stream().Remove(t.Context(), seq, true))
				}
				if mode == "catching up" {
					c.outrun(leader, 100)
					c.start(away)
				}
				c.converge()
				for _, s := range c.running() {
					c.await("the erasure on "+s.name, func() bool {
						places := findOnDisk(s.disk, "top secret")
						maps.DeleteFunc(places, func(name string, _ []int64) bool { // the driver does not erase there
							return strings.Contains(name, "journal")
						})
						return len(places) == 0
					})
				}
			})
		})
	}
}
