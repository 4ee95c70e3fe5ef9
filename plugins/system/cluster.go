package system

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/pause"
	"github.com/trellismq/trellis/internal/base/wait"
)

// A server that has joined is probed until it answers; the timeout doubles with each attempt.
const (
	firstProbeTimeout = 20 * time.Millisecond
	lastProbeTimeout  = 10 * time.Second
)

// cluster exchanges events and requests with the other servers. It has its own broker service, so that slow requests
// from clients do not delay it.
type cluster struct {
	system  *System
	service *broker.Service
	holds   *broker.Service
	table   *peerTable
	// inbox receives connection counts. The replies to requests arrive one token below it.
	inbox   string
	unwatch func()
	// discovered asks the run loop to announce this server.
	discovered chan struct{}
	// counting has a slot for each subscriber count in progress.
	counting chan struct{}

	mu       sync.Mutex
	requests uint64
	pending  map[string]chan []byte // by reply subject
}

// peerReport holds the relevant fields of another server's STATSZ or CONNS message.
type peerReport struct {
	Server struct {
		ID      string `json:"id"`
		Name    string `json:"name"`
		Cluster string `json:"cluster"`
	} `json:"server"`
	Statistics  json.RawMessage `json:"statsz"`
	Account     string          `json:"acc"`
	Connections int64           `json:"conns"`
	LeafNodes   uint32          `json:"leafnodes"`
}

func parseReport(body []byte) (*peerReport, error) {
	var r peerReport
	switch err := json.Unmarshal(body, &r); {
	case err != nil:
		return nil, err
	case r.Server.ID == "":
		return nil, errors.New("no server ID")
	case r.Connections < 0 || r.Connections > math.MaxInt32:
		return nil, fmt.Errorf("connection count %d is out of range", r.Connections)
	}
	return &r, nil
}

// joinCluster sets s.cluster and subscribes to the other servers' messages.
func (s *System) joinCluster() error {
	id := s.Broker.ID()
	c := &cluster{
		system: s, table: newPeerTable(id, s.Broker.Sessions().SetRemoteConnections), inbox: inboxPrefix + id,
		discovered: make(chan struct{}, 1), counting: make(chan struct{}, maxSubscriberCounts),
		pending: make(map[string]chan []byte),
	}
	var err error
	c.service, err = s.Broker.NewService(broker.ServiceOptions{Name: "cluster", NoEcho: true, Handle: c.handle})
	if err != nil {
		return err
	}
	for _, subject := range []string{
		"$SYS.SERVER.*." + statszSubject, "$SYS.SERVER.*." + shutdownEvent, "$SYS.SERVER.*." + lameDuckEvent,
		connsSubjects("*")[0], remoteSubscribersSubject, c.inbox, c.inbox + ".*",
		contract.Of(s.Broker).Peers().LatencyReportSubject(),
	} {
		if err := c.service.Subscribe(s.account, subject, ""); err != nil {
			c.service.Close()
			return fmt.Errorf("subscription to %q: %w", subject, err)
		}
	}
	if err := c.serveHolds(); err != nil {
		c.service.Close()
		return err
	}
	s.cluster = c
	contract.Of(s.Broker).Peers().SetPauseSender(c.sendPause)
	return nil
}

// A server has its inbox under inboxPrefix and its ID. One that does not know pauseSuffix ignores the message.
const inboxPrefix, pauseSuffix = "$SYS._INBOX_.", ".PAUSE"

func (c *cluster) sendPause(server string, p pause.Request) {
	body, _ := json.Marshal(p)                                                             // strings always encode
	_ = c.service.Publish(c.system.account, inboxPrefix+server+pauseSuffix, "", nil, body) // fails only at shutdown
}

func (c *cluster) applyPause(body []byte) {
	var p pause.Request
	if err := json.Unmarshal(body, &p); err != nil {
		c.system.Log.Warnf("Ignoring a malformed request to pause publishers: %v", err)
		return
	}
	contract.Of(c.system.Broker).Peers().ApplyPause(p)
}

// Peers returns the other servers that are known to be active, ordered by name.
func (s *System) Peers() []Peer {
	if s.cluster == nil {
		return nil
	}
	return s.cluster.table.list()
}

func (c *cluster) handle(m *broker.Message) {
	subject, now := string(m.Subject), c.system.Clock.Now()
	switch {
	case subject == remoteSubscribersSubject:
		c.answerRemoteSubscribers(string(m.Reply), m.Body())
	case subject == c.inbox+pauseSuffix:
		c.applyPause(m.Body())
	case strings.HasPrefix(subject, c.inbox+"."):
		c.deliverReply(subject, m.Body())
	case len(m.Body()) == 0:
	case strings.HasPrefix(subject, "$SYS.LATENCY."):
		if err := contract.Of(c.system.Broker).Peers().MergeLatencyReport(m.Body()); err != nil {
			c.system.Log.Warnf("Ignoring a malformed latency report: %v", err)
		}
	case strings.HasSuffix(subject, "."+shutdownEvent), strings.HasSuffix(subject, "."+lameDuckEvent):
		c.table.depart(strings.Split(subject, ".")[2], now)
	default:
		c.record(subject, m.Body())
	}
}

func (c *cluster) record(subject string, body []byte) {
	r, err := parseReport(body)
	if err != nil {
		c.system.Log.Warnf("Ignoring a malformed server report on %q: %v", subject, err)
		return
	}
	discovered := c.table.record(r, c.system.Clock.Now())
	if !discovered {
		return
	}
	c.requestAnnouncement()
	for _, id := range c.table.doubtEarlierRuns(r.Server.ID) {
		c.system.background(func() {
			if !c.probe(id) {
				c.table.replace(id)
			}
		})
	}
}

func (c *cluster) requestAnnouncement() {
	select {
	case c.discovered <- struct{}{}:
	default:
	}
}

// routeChanged forgets a server as soon as no route leads to it, because it can no longer answer.
func (c *cluster) routeChanged(id string, joined bool) {
	if !joined {
		c.table.depart(id, c.system.Clock.Now())
		return
	}
	c.table.readmit(id)
	c.system.background(func() {
		// The reply proves that interest has crossed the route in both directions, so an announcement will arrive.
		if c.probe(id) {
			c.requestAnnouncement()
		}
	})
}

// probe asks a server for its statistics for about ten seconds, and reports whether it has answered.
func (c *cluster) probe(id string) bool {
	subject := "$SYS.REQ.SERVER." + id + "." + statszSubject
	timeouts := wait.Backoff{First: firstProbeTimeout, Limit: lastProbeTimeout}
	for timeout := timeouts.Next(); timeout < lastProbeTimeout && c.system.ctx.Err() == nil; timeout = timeouts.Next() {
		if replies := c.request(subject, nil, 1, timeout); len(replies) > 0 {
			c.record(subject, replies[0])
			return true
		}
	}
	return false
}

// request returns the replies that arrive until there are as many as expected, or the timeout passes.
func (c *cluster) request(subject string, body []byte, expected int, timeout time.Duration) (replies [][]byte) {
	arrived := make(chan []byte, expected)
	c.mu.Lock()
	c.requests++
	reply := c.inbox + "." + strconv.FormatUint(c.requests, 36)
	c.pending[reply] = arrived
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.pending, reply)
	}()
	expired, release := c.system.Clock.After(timeout)
	defer release()
	c.publish(subject, reply, body)
	for len(replies) < expected {
		select {
		case body := <-arrived:
			replies = append(replies, body)
		case <-expired:
			return replies
		case <-c.system.ctx.Done():
			return replies
		}
	}
	return replies
}

func (c *cluster) deliverReply(subject string, body []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case c.pending[subject] <- bytes.Clone(body):
	default: // late or surplus
	}
}

// requestConnections asks the other servers for their connection counts of an account.
func (c *cluster) requestConnections(account string) {
	body, _ := json.Marshal(map[string]any{ // strings always encode
		"server": map[string]string{"id": c.table.ownID}, "acc": account,
	})
	c.publish("$SYS.REQ.ACCOUNT."+account+".CONNS", c.inbox, body)
}

func (c *cluster) publish(subject, reply string, body []byte) {
	err := c.service.Publish(c.system.account, subject, reply, nil, body)
	if err != nil && !errors.Is(err, broker.ErrClosed) {
		c.system.Log.Errorf("Error publishing on %q: %v", subject, err)
	}
}
