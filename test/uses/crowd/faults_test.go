//go:build integration

package crowd

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

// culprits has the ways in which a crowd can meet a fault: each returns the user and the room of one connection.
var culprits = map[string]func(i int) (user, room string){
	"one room":            func(i int) (string, string) { return fmt.Sprint("user", i), "room.bad" },
	"three rooms":         func(i int) (string, string) { return fmt.Sprint("user", i), fmt.Sprint("room.bad.", i%3) },
	"one room of ann":     func(int) (string, string) { return "ann", "room.bad" },
	"one user":            func(i int) (string, string) { return "bad", fmt.Sprint("room.", i) },
	"one user, the lobby": func(int) (string, string) { return "bad", "room.lobby" },
}

func forEachFault(t *testing.T, test func(t *testing.T, s *site, f fault, fill func())) {
	for name, culprit := range culprits {
		for _, f := range []fault{slow, failing, hanging} {
			t.Run(fmt.Sprint(name, "/", f), func(t *testing.T) {
				withSite(t, "", func(t *testing.T, s *site) {
					test(t, s, f, func() {
						for i := range 100 {
							user, room := culprit(i)
							s.client(user).Send("SUB " + room + " 1\r\n")
						}
					})
				})
			})
		}
	}
}

func TestAFaultOfOneRoomOrUserDelaysNoOtherJoin(t *testing.T) {
	forEachFault(t, func(t *testing.T, s *site, f fault, fill func()) {
		s.set(distance, f)
		control := s.timeJoin("ann")
		fill()
		if took := s.timeJoin("ann"); took > control+2500*time.Millisecond {
			t.Errorf("before the first timeout, the join takes %v", took)
		}
		for range 10 {
			time.Sleep(7 * time.Second)
			if took := s.timeJoin("ann"); took > 2*control {
				t.Fatalf("the join takes %v, and %v without the fault", took, control)
			}
		}
	})
}

func TestAFaultOfOneRoomOrUserDelaysNoOtherRecheck(t *testing.T) {
	forEachFault(t, func(t *testing.T, s *site, f fault, fill func()) {
		s.set(distance, healthy)
		fill()
		c := s.client("ann")
		for i := range 5 {
			c.Send(fmt.Sprintf("SUB room.ok.%d %[1]d\r\n", i))
		}
		time.Sleep(5 * time.Second)
		s.set(distance, f)
		limit := 10 * time.Second // the first re-checks have to find the fault
		for i := range 5 {
			room, began := fmt.Sprint("room.ok.", i), time.Now()
			s.change(func() { s.banned = room })
			must(t, s.host.Announce(host.Change{}))
			c.Expect(wire.Err(fmt.Sprintf(`Permissions Violation for Subscription to %q (sid "%d")`, room, i)))
			if took := time.Since(began); took > limit {
				t.Fatalf("revocation %d takes %v", i, took)
			}
			limit = 1500 * time.Millisecond
			time.Sleep(15 * time.Second)
		}
	})
}

func TestABackendThatFailsForEverythingIsAskedGently(t *testing.T) {
	const clients, rooms = 100, 20
	withSite(t, "", func(t *testing.T, s *site) {
		s.set(distance, failing)
		var conns []*wire.Conn
		for i := range clients {
			conns = append(conns, s.client(fmt.Sprint("user", i)))
			conns[i].Send(publishes(fmt.Sprintf("room.bad.%d.", i%10), rooms))
		}
		time.Sleep(1900 * time.Millisecond)
		if asked := s.questions(""); asked > clients {
			t.Errorf("%d questions before the first retry", asked)
		}
		time.Sleep(28 * time.Second)
		if asked := s.questions(""); asked > clients*allowedCalls {
			t.Errorf("%d questions in the first 30 s", asked)
		}
		s.set(distance, failing)
		time.Sleep(time.Minute)
		if asked := s.questions(""); asked > 62 {
			t.Errorf("%d questions in a minute", asked)
		}
		s.set(distance, healthy)
		began := time.Now()
		for _, c := range conns {
			c.Sync()
		}
		if took := time.Since(began); took > 25*time.Second {
			t.Errorf("the clients go on %v after the recovery", took)
		}
	})
}

func TestJoinsThatMeetAShortOutageDoNotWaitForTheRetriesOfABadRoom(t *testing.T) {
	forEachFault(t, func(t *testing.T, s *site, f fault, fill func()) {
		s.set(distance, f)
		fill()
		time.Sleep(time.Minute)
		s.change(func() { s.isDown = true })
		var conns []*wire.Conn
		for i := range 5 {
			conns = append(conns, s.client(fmt.Sprint("guest", i)))
			conns[i].Send("SUB room.ok 1\r\n")
		}
		began := time.Now()
		time.Sleep(time.Second)
		s.change(func() { s.isDown = false })
		for _, c := range conns {
			c.Sync()
		}
		limit := 7 * time.Second
		if strings.Contains(t.Name(), "three_rooms") { // another room's timeout may precede each of the five retries
			limit = 14 * time.Second
		}
		if took := time.Since(began); took > limit {
			t.Errorf("the joins take %v", took)
		}
	})
}

func TestMonitoringShowsWhoWaitsForWhichRoom(t *testing.T) {
	withSite(t, "", func(t *testing.T, s *site) {
		expect := func(path string, present bool, texts ...string) {
			t.Helper()
			response, err := vnet.HTTPClient().Get("http://" + monitorAddr + path)
			must(t, err)
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			must(t, err)
			for _, text := range texts {
				if strings.Contains(string(body), text) != present {
					t.Errorf("%s has %s: %t\n%.1500s", path, text, !present, body)
				}
			}
		}
		s.set(distance, failing)
		c := s.client("bob")
		c.Send("SUB room.bad 1\r\n")
		for range 30 {
			time.Sleep(time.Second)
			s.timeJoin("ann")
		}
		expect("/connz", true, `"authorize_wait"`, `"room.bad"`)
		metric := func(name, labels string, value int) string {
			return fmt.Sprintf("gnatsd_authorize_%s{%sserver_id=%q} %d\n", name, labels, s.ID(), value)
		}
		expect("/metrics", true, metric("waiting_connections", "", 1),
			metric("questions_total", `entry="rooms",`, s.questions("")),
			metric("failures_total", `entry="rooms",`, s.questions("room.bad")))
		if got := s.doctorFinding(); !strings.Contains(got, `subscribe "room.bad"`) {
			t.Errorf("doctor says %q", got)
		}
		s.set(distance, healthy)
		c.Sync()
		expect("/connz", false, `"authorize_wait"`)
		expect("/metrics", true, metric("waiting_connections", "", 0))
		if got := s.doctorFinding(); got != "" {
			t.Errorf("after the recovery, doctor says %q", got)
		}
	})
}

// doctorFinding returns the summary of what keeps the server from being well, or "".
func (s *site) doctorFinding() (summary string) {
	for _, c := range wiring.Get[wiring.PluginConditions](s.Node().Host())(s.t.Context()) {
		if c.State != diagnosis.Serving {
			summary += c.Summary
		}
	}
	return summary
}
