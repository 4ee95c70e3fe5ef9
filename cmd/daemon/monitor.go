package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/transforms"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// monitoring is how the server can be watched over HTTP.
type monitoring struct {
	inForce   atomic.Pointer[loadedOptions]
	documents *monitor.Monitor
	monitor   *monitor.Listener // nil when it cannot
}

// loadedOptions are options and when they came into force. Immutable.
type loadedOptions struct {
	options *config.Options
	at      time.Time
}

// monitorClose bounds how long answers under way may take at the end.
const monitorClose = time.Second

var errNoCertificates = errors.New("TLS cert and key required for HTTPS")

// startMonitoring serves what is configured, HTTP or HTTPS, if anything is.
func (s *server) startMonitoring() error {
	s.inForce.Store(&loadedOptions{s.options, time.Now()})
	s.documents = s.newMonitor()
	o := &s.options.Monitoring
	port, scheme := o.Port, "http"
	var secure *tls.Config
	switch {
	case o.Port == 0 && o.TLSPort == 0:
		return nil
	case o.Port != 0 && o.TLSPort != 0:
		return fmt.Errorf("Can't start monitoring: can't specify both HTTP (%d) and HTTPs (%d) ports", o.Port, o.TLSPort)
	case o.TLSPort != 0:
		if secure = s.monitoringTLS(); secure == nil {
			return fmt.Errorf("Can't start monitoring: %w", errNoCertificates)
		}
		port, scheme = o.TLSPort, "https"
	}
	host := cmp.Or(o.Host, s.options.Client.Host)
	l, err := s.documents.Listen(monitor.ListenOptions{
		Host: host, Port: int(port), TLS: secure, BasePath: o.BasePath, Errorf: s.log.Errorf,
	})
	if err != nil {
		return fmt.Errorf("Can't start monitoring: %w", err)
	}
	s.monitor = l
	s.log.Noticef("Starting %s monitor on %s", scheme, net.JoinHostPort(host, strconv.Itoa(l.Port())))
	return nil
}

func (s *server) newMonitor() *monitor.Monitor {
	return monitor.New(monitor.Source{
		Broker: s.broker,
		Options: func() (*config.Options, time.Time) {
			loaded := s.inForce.Load()
			return loaded.options, loaded.at
		},
		Commit:      s.build.commit,
		CommandLine: os.Args,
		Down:        s.listenersDown,
		Described:   s.describedAccount,
		PeerCache:   s.certificates.PeerCache,
		Stores:      s.storesShown,
		Transforms:  s.transformsShown,
		Explain:     s.transformsMet,
		Streams:     s.streamsShown,
		StreamStats: s.streamStats,
		Complaints:  s.streamComplaints,
		Queues:      s.queuesShown,
		Plugins:     s.pluginsShown, Authenticators: s.authenticatorsShown,
		Now: time.Now,
	})
}

// storesShown are the stores as monitoring shows them.
func (s *server) storesShown() []monitor.Store {
	var all []monitor.Store
	for _, status := range s.stores.Statuses() {
		shown := monitor.Store{
			Name: status.Name, Driver: status.Driver, Class: status.Class.String(), Sealed: status.Sealed, State: status.Phase,
			Logs: status.Logs, Waiting: status.Waiting, Epoch: status.Epoch,
			Batches: status.Counts.Batches, Records: status.Counts.Records, Bytes: status.Counts.Bytes,
			Refused: status.Counts.Refused, Reopened: status.Counts.Reopened,
			Verified: status.Scrub.Bytes, Damaged: status.Counts.Damaged + status.Scrub.Damaged + uint64(len(status.Damage)),
		}
		if status.Cause != nil {
			shown.Reason = status.Cause.Error()
		}
		all = append(all, shown)
	}
	for name, logs := range s.stores.Missing() {
		all = append(all, monitor.Store{Name: name, State: "offline", Reason: "the configuration does not name it", Logs: logs})
	}
	slices.SortFunc(all, func(a, b monitor.Store) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// transformsShown are the transforms as monitoring shows them.
func (s *server) transformsShown() []monitor.Transform {
	var all []monitor.Transform
	for _, u := range s.transforms.Usage() {
		all = append(all, transformShown(u))
	}
	return all
}

func transformShown(u transforms.Usage) monitor.Transform {
	return monitor.Transform{
		Name: u.Name, Driver: u.Driver, Calls: u.Calls, Messages: u.Messages, Failures: u.Failures, Quarantined: u.Quarantined,
		CallTime: u.CallTime, MessageTime: u.MessageTime,
	}
}

// transformsMet are the transforms that a message meets.
func (s *server) transformsMet(o monitor.TransformzOptions) []monitor.Transform {
	ctx, cancel := context.WithTimeout(context.Background(), documentTime)
	defer cancel()
	var all []monitor.Transform
	for _, e := range s.transforms.Explain(ctx, transforms.Question{Subject: o.Subject, Account: o.Account, Connection: auth.ConnectionType(o.Kind)}) {
		shown := transformShown(e.Usage)
		shown.On, shown.Subject, shown.DependsOn, shown.Becomes = e.Hook.String(), e.Subject, e.Dependence.String(), e.Becomes
		if e.Dependence != transform.OnMessage {
			shown.Answer = e.Answer.String()
		}
		all = append(all, shown)
	}
	return all
}

// documentTime bounds how long a question about an account waits for its document.
const documentTime = 2 * time.Second

// describedAccount is how a document describes an account, for who watches the server.
func (s *server) describedAccount(name string) (monitor.Described, bool) {
	ctx, cancel := context.WithTimeout(context.Background(), documentTime)
	defer cancel()
	d, ok := s.keeper.Described(ctx, name)
	return monitor.Described{Document: string(d.Document), Updated: d.Updated, Expired: d.Expired, Incomplete: d.Incomplete}, ok
}

// listenersDown names the listeners that do not accept connections.
func (s *server) listenersDown() []string {
	if s.broker.Accepting() {
		return nil
	}
	return []string{"server"}
}

// stopMonitoring lets answers under way end.
func (s *server) stopMonitoring() {
	if s.monitor == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), monitorClose)
	defer cancel()
	s.monitor.Close(ctx)
}

// monitorOwner shows what is in force.
type monitorOwner struct{ *server }

// Prepare implements config.Owner.
func (s monitorOwner) Prepare(_ context.Context, _, next *config.Options) (config.Change, error) {
	return step(func() { s.inForce.Store(&loadedOptions{next, time.Now()}) }), nil
}
