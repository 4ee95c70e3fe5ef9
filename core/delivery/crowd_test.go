package delivery_test

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/sdk/auth"
)

// crowdOf returns n clients with the same subscription.
func crowdOf(s *server, accountName string, n int, arguments string) (clients []*client) {
	for range n {
		clients = append(clients, s.connect(accountName).subscribe(arguments))
	}
	return clients
}

func countReceived(clients ...*client) (n int) {
	for _, c := range clients {
		n += len(c.received())
	}
	return n
}

// expectShare fails if got is more than six standard deviations from its share of all messages.
func expectShare(t *testing.T, what string, got, all int, share float64) {
	t.Helper()
	want := float64(all) * share
	if math.Abs(float64(got)-want) > 6*math.Sqrt(want*(1-share)) {
		t.Fatalf("%s got %d of %d messages, want about %.0f", what, got, all, want)
	}
}

func TestMembersOfLargeGroupsGetEqualShares(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		const local, imported, remote, messages = 200, 50, 150, 40_000
		servers := n.cluster("east", 2, sharing(streamImport("B", "work.*", ""))...)
		groups := map[string][]*client{
			"local":    crowdOf(servers[0], "B", local, "work.* q 1"),
			"imported": crowdOf(servers[0], "A", imported, "work.* q 1"),
			"remote":   crowdOf(servers[1], "B", remote, "work.* q 1"),
		}
		n.settle()
		publisher := servers[0].connect("B")
		for i := range messages / 100 {
			publisher.send(slices.Repeat([]string{fmt.Sprintf("work.%d job", i)}, 100)...)
		}
		n.settle()
		total := 0
		for name, members := range groups {
			sum := 0
			for _, c := range members {
				got := countReceived(c)
				expectShare(t, "a member that is "+name, got, messages, 1.0/(local+imported+remote))
				expectEqual(t, "deliveries that are counted", c.subs["1"].Delivered(), int64(got))
				sum += got
			}
			expectShare(t, "the members that are "+name, sum, messages, float64(len(members))/(local+imported+remote))
			total += sum
		}
		expectEqual(t, "messages", total, messages)
	})
}

func TestLargeGroupFindsItsOnlyMemberThatMayReceive(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s")
		var denied []*client
		for range 300 {
			c := s.connect("A").restrict(auth.Permissions{Subscribe: auth.Subjects{Deny: []string{"work.secret"}}})
			denied = append(denied, c.subscribe("work.* q 1"))
		}
		publisher := s.connect("A").subscribe("work.* q 1")
		publisher.source().SetEcho(false)
		allowed := s.connect("A").subscribe("work.* q 1")
		publisher.send(slices.Repeat([]string{"work.secret job"}, 50)...)
		expectEqual(t, "messages for the member", countReceived(allowed), 50)
		expectEqual(t, "messages for the others", countReceived(append(denied, publisher)...), 0)

		allowed.close()
		publisher.send("work.secret job")
		expectEqual(t, "messages for the others", countReceived(append(denied, publisher)...), 0)
	})
}

func TestBusySubjectGetsADestinationForEachMember(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s")
		members := crowdOf(s, "A", 300, "work.* q 1")
		publisher := s.connect("A")
		publisher.send(slices.Repeat([]string{"work.new job"}, 20)...)
		expectEqual(t, "few staging areas", publisher.source().StagingAreas() <= 21, true)
		publisher.send(slices.Repeat([]string{"work.new job"}, 300)...)
		expectEqual(t, "staging areas", publisher.source().StagingAreas(), 300)
		publisher.send(slices.Repeat([]string{"work.new job"}, 1000)...)
		expectEqual(t, "matches", s.account("A").Interest().Stats().Matches, 2)
		expectEqual(t, "messages", countReceived(members...), 1320)
	})
}

func TestWildcardsOfOtherSubjectsCauseNoNewMatch(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s")
		members := crowdOf(s, "A", 5, "work.* q 1")
		publisher, requester := s.connect("A"), s.connect("A")
		for i := range 1000 {
			requester.subscribe(fmt.Sprintf("_INBOX.%d.* 1", i)).unsubscribe("1")
			requester.subscribe("*.old 2").unsubscribe("2")
			publisher.send("work.new job")
		}
		expectEqual(t, "matches", s.account("A").Interest().Stats().Matches, 1)
		expectEqual(t, "messages", countReceived(members...), 1000)
	})
}

func TestPublishersToManySubscribersShareTheirList(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s")
		clients := crowdOf(s, "A", 200, "chat 1")
		for _, c := range clients {
			c.send("chat hello", "chat again")
			expectEqual(t, "staging areas", c.source().StagingAreas() <= 1, true)
		}
		expectEqual(t, "messages", countReceived(clients...), 2*200*200)

		// One that floods changes over within its batch.
		var texts, want []string
		for i := range 50 {
			texts = append(texts, fmt.Sprint("chat ", i))
			want = append(want, fmt.Sprint("1 chat ", i))
		}
		clients[7].send(texts...)
		for _, c := range clients {
			c.expect(want...)
			expectEqual(t, "deliveries that are counted", c.subs["1"].Delivered(), 2*200+50)
		}
		expectEqual(t, "staging areas", clients[7].source().StagingAreas(), 199)
	})
}

// Each subject has other members, because one member is its own or because they change between the messages.
func TestCrowdsOfManySubjectsTakeBoundedMemory(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		const members, subjects = 1000, 1200
		for name, subjectOfNewMember := range map[string]func(int) string{
			"own":      func(i int) string { return fmt.Sprint("work.", i) },
			"changing": func(int) string { return "work.*" },
		} {
			s := n.server(name)
			worker, publisher := s.connect("A"), s.connect("A")
			for i := range members {
				worker.subscribe(fmt.Sprint("work.* q ", i))
			}
			for i := range subjects {
				worker.subscribe(fmt.Sprint(subjectOfNewMember(i), " q ", members+i))
				publisher.send(slices.Repeat([]string{fmt.Sprintf("work.%d job", i)}, 3)...)
			}
			expectEqual(t, "messages", countReceived(worker), 3*subjects)
			const largestCrowd = 16 * (members + subjects)
			held, reserved := publisher.source().CrowdBytes()
			if held > delivery.MaxSharedCrowdBytes+largestCrowd+reserved {
				t.Errorf("%s members: crowds take %d bytes, and the cache has reserved %d", name, held, reserved)
			}
		}
	})
}
