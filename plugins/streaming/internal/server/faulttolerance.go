package server

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/internal/wire"
	"github.com/trellismq/trellis/plugins/streaming/monitoring"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage/claim"
)

const (
	ftHeartbeatInterval = time.Second
	// ftSilence is the time without a heartbeat after which a standby tries to open the store.
	ftSilence = 1250 * time.Millisecond
	// maxFTLogInterval bounds the growing time between the log lines about a store that cannot be opened.
	maxFTLogInterval = time.Minute
	// Until 0.14. Without claimsStores as the RefID of the heartbeats, a standby of 0.12 takes the store unasked.
	claimsStores = "claims"
)

// ftMember is a server of a fault-tolerant group. The heartbeats only decide when to try the store. The store itself
// keeps two servers from acknowledging: it is either locked by the first, or fences the first when the second opens it.
type ftMember struct {
	*Server
	conn  natsconn.Conn
	heard chan wire.Control // the heartbeat of another server
	// standing is the claim with which this server opens a database. It belongs to run.
	standing claim.Claim
}

func (s *Server) startStandby() (err error) {
	m := &ftMember{Server: s, heard: make(chan wire.Control, 1)}
	m.standing = claim.Claim{Role: claim.Standby, Key: s.id}
	s.setState(monitoring.FTStandby)
	m.conn, err = s.options.network(m.subject()).Connect(s.options.connName("ft"), natsconn.Handler{Handle: m.receive})
	if err != nil {
		return err
	}
	s.onShutdown(func(context.Context) error {
		m.conn.Close()
		return nil
	})
	if err := subscribeAll(m.conn, m.subject()); err != nil {
		return err
	}
	s.options.Log.Info("Starting in standby mode")
	s.tasks.Go(m.run)
	return nil
}

func (m *ftMember) subject() string {
	return "_STAN.ft." + m.options.ClusterID + "." + m.options.FTGroup
}

func (m *ftMember) receive(message *natsconn.Message) {
	if c, err := wire.DecodeControl(message.Data); err == nil && c.Type == wire.FTHeartbeat && c.ServerID != m.id {
		select {
		case m.heard <- c:
		default:
		}
	}
}

func (m *ftMember) run() {
	e, stopHeartbeats := m.awaitStore()
	if e == nil {
		return
	}
	defer stopHeartbeats()
	m.options.Log.Info("Server is active")
	if err := m.serveLocal(m.ctx, e); err != nil {
		m.fail(err)
		return
	}
	m.setState(monitoring.FTActive)
	m.options.Log.Info("Streaming Server is ready")
	m.watchRivals()
}

// awaitStore returns the engine once no active server is heard and the store has opened, or nil at shutdown.
// Heartbeats begin before the store is opened: loading it takes time, and a second standby would fence this one.
func (m *ftMember) awaitStore() (e *engine.Engine, stopHeartbeats func()) {
	var nextLog time.Time
	logIntervals := wait.Backoff{First: time.Second, Limit: maxFTLogInterval}
	for m.awaitSilence() {
		stopHeartbeats = m.sendHeartbeats()
		e, err := m.openEngine(claim.With(m.ctx, m.standing))
		if err == nil {
			return e, stopHeartbeats
		}
		if errors.Is(err, claim.ErrOwned) { // by a server that is not heard, whose restart this one must not overtake
			m.standing.Role = claim.Returning
		}
		stopHeartbeats()
		if m.options.Clock.Now().After(nextLog) && m.ctx.Err() == nil {
			m.options.Log.Info(fmt.Sprintf("ft: unable to get store lock at this time, going back to standby: %v", err))
			nextLog = m.options.Clock.Now().Add(logIntervals.Next())
		}
	}
	return nil, nil
}

// awaitSilence returns once no heartbeat was heard for about ftSilence. It reports false at shutdown.
func (m *ftMember) awaitSilence() bool {
	for {
		silent, release := m.options.Clock.After(jitter(ftSilence))
		select {
		case <-silent:
			return true
		case active := <-m.heard:
			release()
			m.noteActive(active)
		case <-m.ctx.Done():
			release()
			return false
		}
	}
}

// noteActive records the server that this one may succeed without asking it. A group with a copy of the configuration
// never hears the owner of the store, but its servers hear each other try it.
func (m *ftMember) noteActive(heartbeat wire.Control) {
	m.standing.Succeeds = heartbeat.ServerID
}

// sendHeartbeats sends heartbeats until stop is called.
func (m *ftMember) sendHeartbeats() (stop func()) {
	since, _ := m.options.Clock.Now().UTC().MarshalBinary() // it fails only for odd zones
	heartbeat := wire.Control{Type: wire.FTHeartbeat, ServerID: m.id, Data: since, RefID: claimsStores}.Encode()
	ctx, stop := context.WithCancel(m.ctx)
	m.tasks.Go(func() {
		for ctx.Err() == nil {
			_, _ = natsconn.Publish(m.conn, m.subject(), "", heartbeat) // the store's lock covers a lost one
			wait.SleepOn(ctx, m.options.Clock, jitter(ftHeartbeatInterval))
		}
	})
	return stop
}

// watchRivals writes to the store whenever another server claims to be active. If this server was fenced, that write
// fails and ends it.
func (m *ftMember) watchRivals() {
	for {
		select {
		case <-m.ctx.Done():
			return
		case rival := <-m.heard:
			m.mu.Lock()
			svc := m.service
			m.mu.Unlock()
			if svc != nil && svc.shared.Registry.Sync(m.ctx) == nil {
				m.options.Log.Warn(fmt.Sprintf("ft: serverID %q claims to be active, but this server holds the store",
					rival.ServerID))
			}
		}
	}
}

// jitter varies a duration by up to a tenth.
func jitter(d time.Duration) time.Duration { return d - d/10 + rand.N(d/5) }
