package engine_test

import (
	"context"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/fork"
	"github.com/trellismq/trellis/sdk/storage"
)

// twoCopies is a stream whose copies have shared the messages 1 and 2. The local one leads, and the survivor follows.
type twoCopies struct {
	local, survivor *member
	copy            fork.Copy
	other           fork.Survivor
}

func newTwoCopies(t *testing.T) *twoCopies {
	g, members := newGroup(t, engine.Settings{}, 2)
	c := &twoCopies{local: members[0], survivor: members[1], copy: fork.Copy{ID: g.id, Store: "main"}}
	c.other = survivorOn(c.survivor.server, g.id, fork.SameHistory)
	c.local.publish("a", "b")
	return c
}

func survivorOn(s *server, id [15]byte, relation fork.Relation) fork.Survivor {
	return fork.Survivor{Relation: relation, Fetch: func(ctx context.Context, request []byte) ([]byte, error) {
		return fork.ServiceOf(s.engine).Answer(ctx, id, request)
	}}
}

// part lets each copy go on by itself.
func (c *twoCopies) part() { c.survivor = c.survivor.secede() }

func (c *twoCopies) keep() error {
	return fork.ServiceOf(c.local.engine).Keep(c.local.Context(), c.copy, c.other)
}

func (h *fixture) purgeAll() { h.purge(engine.Purge{}) }

// strays returns the messages of each stray on a server.
func (s *server) strays() (messages []string) {
	for _, stray := range s.engine.StreamsOfKind(fork.StrayKind("test")) {
		messages = append(messages, messagesOf(s, stray))
	}
	return messages
}

func TestStrayKeepsWhatTheSurvivorMayNeverHaveHad(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		history func(*twoCopies)
		strays  string
	}{
		"equal copies": {func(*twoCopies) {}, "[]"},
		"the local copy lags": {func(c *twoCopies) {
			c.part()
			c.survivor.publish("c")
		}, "[]"},
		"the local copy is ahead": {func(c *twoCopies) {
			c.part()
			c.local.publish("c", "d")
		}, "[3:c 4:d]"},
		"the local copy is empty": {func(c *twoCopies) {
			c.part()
			c.local.publish("c")
			c.local.purgeAll()
		}, "[]"},
		"the local copy has removed some of its own messages": {func(c *twoCopies) {
			c.part()
			c.local.publish("c", "d")
			c.local.purge(engine.Purge{Keep: 1})
		}, "[4:d]"},
		"the survivor has other messages": {func(c *twoCopies) {
			c.part()
			c.local.publish("c", "d")
			c.survivor.publish("x", "y", "z")
		}, "[3:c 4:d]"},
		"the survivor has had other messages": {func(c *twoCopies) {
			c.part()
			c.local.publish("c", "d")
			c.survivor.publish("x", "y", "z")
			c.survivor.purgeAll()
		}, "[3:c 4:d]"},
		"the survivor has removed the messages": {func(c *twoCopies) {
			c.part()
			c.survivor.purgeAll()
		}, "[]"},
		"the survivor has removed some, and never had the others": {func(c *twoCopies) {
			c.part()
			c.local.publish("c")
			c.survivor.purgeAll()
		}, "[3:c]"},
		"the survivor has lost a message": {func(c *twoCopies) {
			c.part()
			c.survivor.damage(layout.Messages, corrupt, 2)
		}, "[2:b]"},
		"the other history lacks the stream": {func(c *twoCopies) { c.other.Fetch = nil }, "[1:a 2:b]"},
		"the stream was deleted":             {func(c *twoCopies) { c.other = fork.Survivor{Deleted: true} }, "[]"},
		"the stream was deleted, but doctor has listed the copy": {func(c *twoCopies) {
			c.other = fork.Survivor{Deleted: true}
			must(c.local, fork.ServiceOf(c.local.engine).MarkListed(c.local.Context(), c.copy))
		}, "[1:a 2:b]"},
		"some local messages are damaged": {func(c *twoCopies) {
			c.part()
			c.local.publish("c", "d", "e", "f")
			c.local.damage(layout.Messages, corrupt, 4, 6)
		}, "[3:c 5:e]"},
		"all local messages are damaged": {func(c *twoCopies) {
			c.other.Fetch = nil
			c.local.damage(layout.Messages, corrupt, 1, 2)
		}, "[]"},
		"the store lacks the copy": {func(c *twoCopies) {
			c.other.Fetch = nil
			c.copy.Store = "other"
		}, "[]"},
		"some messages are only in the local Raft log": {func(c *twoCopies) {
			c.survivor.cutOff.Store(true)
			c.local.publish("c")
			c.local, c.other.Fetch = c.survivor, nil
			c.copy.Logged = func(storage.Reader) fork.Batches { return c.local.backlog() }
		}, "[1:a 2:b 3:c]"},
		"the messages of its Raft log were stored, and the survivor has removed them": {func(c *twoCopies) {
			g := c.local.group
			c.survivor.cutOff.Store(true)
			g.elect(c.local) // which begins an epoch
			c.local.publish("c")
			c.local.purgeAll()
			c.local, c.other = c.survivor, survivorOn(c.local.server, g.id, fork.SameHistory)
			must(c.local, fork.ServiceOf(c.local.engine).StoreLogged(c.local.Context(), g.id, c.local.backlog()))
			want(c.local, "messages", c.local.contents(), "1:a 2:b 3:c")
		}, "[]"},
	} {
		subtest(t, name, func(t *testing.T) {
			c := newTwoCopies(t)
			test.history(c)
			must(t, c.local.release().Detach(t.Context()))
			for range 2 {
				must(t, c.keep())
				want(t, "strays", c.local.strays(), test.strays)
			}
		})
	}
}

func TestRelationDecidesAboutCopiesWithoutEpochs(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		relation   fork.Relation
		store      string
		reached    uint64 // by the survivor, which has no message
		unfinished bool
		strays     string
	}{
		"other history":                    {fork.OtherHistory, "main", 2, false, "[1:a 2:b]"},
		"other history, volatile store":    {fork.OtherHistory, "volatile", 2, false, "[]"},
		"unknown":                          {fork.Unknown, "main", 2, false, "[]"},
		"unknown, survivor is behind":      {fork.Unknown, "main", 1, false, "[1:a 2:b]"},
		"same history, survivor is behind": {fork.SameHistory, "main", 1, false, "[1:a 2:b]"},
		"same history, unfinished copy":    {fork.SameHistory, "main", 1, true, "[]"},
		"unknown, unfinished copy":         {fork.Unknown, "main", 1, true, "[1:a 2:b]"},
	} {
		subtest(t, name, func(t *testing.T) {
			ctx := t.Context()
			local, other := serverWith(t, engine.Settings{Store: test.store}, "a", "b"), newServer(t)
			id := layout.StreamID(local.stream.ID())
			s, err := other.engine.CreateWithID(ctx, id, named("S"), engine.Settings{Store: "main"}, nil,
				other.frontend)
			must(t, err)
			must(t, s.Skip(ctx, test.reached))
			must(t, engine.UnloadCopy(ctx, local.stream))
			if test.unfinished {
				local.write("main", storage.Op{Kind: storage.Delete, Document: storage.Document{Key: id.StreamKey()}})
			}
			stored := fork.Copy{ID: id, Name: named("S"), Store: test.store}
			must(t, fork.ServiceOf(local.engine).Keep(ctx, stored, survivorOn(other, id, test.relation)))
			want(t, "strays", local.strays(), test.strays)
		})
	}
}

func TestCopyIsNotGivenUpUntilItsStrayIsStored(t *testing.T) {
	eachFailure(t, func(t *testing.T, failing func(*server, func() error) error) {
		c := newTwoCopies(t)
		c.part()
		c.local.publish("c")
		c.survivor.purgeAll()
		must(t, c.local.release().Detach(t.Context()))
		fetch := c.other.Fetch
		c.other.Fetch = func(ctx context.Context, request []byte) ([]byte, error) {
			if err := c.local.disks.injected(); err != nil {
				return nil, err
			}
			return fetch(ctx, request)
		}
		if failing(c.local.server, c.keep) != nil {
			must(t, c.keep())
		}
		c.local.reboot()
		want(t, "strays after a restart", c.local.strays(), "[3:c]")
		stray := c.local.engine.Recovered()[0]
		want(t, "name", stray.Name().Stream[:2], "S.")
		want(t, "configuration", string(stray.Config()), "config")
		wantError(t, stray.Remove(t.Context(), 3, false), engine.ErrSealed)
	})
}

func TestStrayDoesNotUseTheReserveOfAFullDisk(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTwoCopies(t)
		c.other.Fetch = nil
		c.local.disks.crowded.Store(true)
		if c.keep() == nil {
			t.Error("the copy may be given up")
		}
		must(t, c.local.release().Delete(t.Context()))
		c.local.wantEmpty("main")
		want(t, "catalogue", c.local.placed(), "[]")
	})
}
