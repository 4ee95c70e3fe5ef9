//go:build integration

package mesh

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// webUsers is a web service that accepts every user for whom a test has set no status.
type webUsers struct {
	mu               sync.Mutex
	status           map[string]int // by user; "" is for all
	calls            map[string][]time.Time
	running, busiest int
}

func (u *webUsers) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var attempt struct{ User string }
	_ = json.NewDecoder(r.Body).Decode(&attempt) // a broken request fails the test's login
	u.mu.Lock()
	u.calls[attempt.User] = append(u.calls[attempt.User], time.Now())
	u.running++
	u.busiest = max(u.busiest, u.running)
	u.mu.Unlock()
	time.Sleep(20 * time.Millisecond)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.running--
	w.WriteHeader(max(http.StatusOK, u.status[""], u.status[attempt.User]))
	fmt.Fprint(w, `{"result":"allow"}`)
}

func (u *webUsers) set(user string, status int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.status[user] = status
}

// take returns the calls so far and the most at a time, and forgets them.
func (u *webUsers) take() (calls map[string][]time.Time, busiest int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	calls, busiest = u.calls, u.busiest
	u.calls = make(map[string][]time.Time)
	u.busiest = 0
	return calls, busiest
}

// startWithWebUsers starts a server whose only authenticator is the driver http, with further options of its entry.
func startWithWebUsers(t *testing.T, entry string) (*serviceServer, *webUsers) {
	users := &webUsers{status: make(map[string]int), calls: make(map[string][]time.Time)}
	listener, service := vnet.Listen(t), &http.Server{Handler: users}
	go service.Serve(listener) //nolint:errcheck // it ends with the listener
	t.Cleanup(func() { service.Close() })
	s := &serviceServer{t: t, cluster: testcluster.Start(t, testcluster.Options{})}
	s.Server = s.cluster.Reserve()
	s.leafAddr = s.ReserveLeafAddr()
	s.Settings.Standalone = true
	s.Settings.Config = fmt.Sprintf(`auth: [{driver: http, config: {url: "http://%s"}, %s}]
		leafnodes { listen: %q }`, listener.Addr(), entry, s.leafAddr)
	s.Start()
	return s, users
}

func TestStockClientsReturnAfterARestartWhileTheWebServiceIsDown(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, users := startWithWebUsers(t, "max_calls: 4")
		var clients []*nats.Conn
		// Asking a client that is logging in would wait for its mutex, and stop virtual time.
		var returned atomic.Int64
		count := nats.ReconnectHandler(func(*nats.Conn) { returned.Add(1) })
		for i := range testsize.Pick(50, 1000) {
			nc, err := vnet.Connect(s.URL(), s.Dialer(), nats.UserInfo(fmt.Sprint("u", i), "pw"), count)
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close()
			clients = append(clients, nc)
		}
		users.set("", http.StatusServiceUnavailable)
		s.Stop()
		s.Start()
		time.Sleep(10 * time.Second)
		if n := returned.Load(); n > 0 {
			t.Errorf("%d clients got in during the outage", n)
		}
		users.set("", http.StatusOK)
		time.Sleep(20 * time.Second)
		for _, nc := range clients {
			expectConnected(t, nc, true)
		}
		if _, busiest := users.take(); busiest != 4 {
			t.Errorf("the service had up to %d calls at a time", busiest)
		}
	})
}

func TestRechecksAreSpreadOverTheirInterval(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const clients = 40
		s, users := startWithWebUsers(t, `recheck: "1m"`)
		for i := range clients {
			s.login(fmt.Sprint("u", i))
		}
		users.take()
		began := time.Now()
		time.Sleep(2 * time.Minute)
		calls, _ := users.take()
		var perQuarter [8]int
		for user, times := range calls {
			if len(times) != 2 || times[1].Sub(times[0]).Round(time.Second) != time.Minute {
				t.Errorf("%s was checked at %v", user, times)
			}
			for _, at := range times {
				perQuarter[at.Sub(began)/(15*time.Second)%8]++
			}
		}
		for _, n := range perQuarter {
			if len(calls) != clients || n < clients/4-3 || n > clients/4+3 {
				t.Fatalf("%d users were checked, with these calls per 15 s: %v", len(calls), perQuarter)
			}
		}

		s.Settings.Config = strings.Replace(s.Settings.Config, `recheck: "1m"`, "", 1)
		s.Reload()
		time.Sleep(time.Second)
		users.take()
		time.Sleep(2 * time.Minute)
		if calls, _ := users.take(); len(calls) > 0 {
			t.Errorf("%d users were checked after the option was removed", len(calls))
		}
	})
}

func TestARecheckClosesARemovedUserDespiteTheCache(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, users := startWithWebUsers(t, "recheck: 10s, cache: 1h")
		s.cluster.Add(testcluster.Settings{
			Standalone: true, Config: fmt.Sprintf(`leafnodes { remotes: [{url: "nats://edge:pw@%s"}] }`, s.leafAddr),
		})
		leafs := func() int { return s.Node().Broker().Sessions().LeafCount("$G") }
		poll.Until(t, func() error {
			if leafs() == 0 {
				return fmt.Errorf("no leaf node at %s", s.leafAddr)
			}
			return nil
		})
		carol, dave := s.login("carol"), s.login("dave")
		users.set("carol", http.StatusNotFound)
		users.set("edge", http.StatusForbidden)
		time.Sleep(11 * time.Second)
		expectConnected(t, carol, false)
		expectConnected(t, dave, true)
		s.expectRefusal("carol", "authorization violation")
		if leafs() != 0 {
			t.Error("the leaf node is connected")
		}
	})
}

func TestRechecksDuringAnOutageKeepOneGracePeriodAndOnePace(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, users := startWithWebUsers(t, "recheck: 1s")
		carol, dave, erin := s.login("carol"), s.login("dave"), s.login("erin")
		users.set("carol", http.StatusInternalServerError)
		users.set("dave", http.StatusInternalServerError)
		time.Sleep(100 * time.Second)
		expectConnected(t, carol, true)
		if calls, _ := users.take(); len(calls["carol"]) > 52 || len(calls["erin"]) < 100 {
			t.Errorf("in 100 s, %d calls have failed and %d succeeded", len(calls["carol"]), len(calls["erin"]))
		}
		users.set("dave", http.StatusOK)
		time.Sleep(5 * time.Second)
		users.set("dave", http.StatusInternalServerError)
		time.Sleep(20 * time.Second)
		expectConnected(t, carol, false)
		expectConnected(t, dave, true)
		expectConnected(t, erin, true)
	})
}
