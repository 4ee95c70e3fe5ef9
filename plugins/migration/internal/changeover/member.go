package changeover

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
)

const (
	pollInterval = 100 * time.Millisecond
	// A wait is logged when it has lasted for firstReport, and then every reportInterval.
	firstReport    = time.Second
	reportInterval = 30 * time.Second
)

// Host is the server on which a [Member] runs.
type Host interface {
	// WithTarget opens the stores for an import, calls do, and closes them.
	WithTarget(ctx context.Context, do func(Target) error) error
	// Joined reports whether the server belongs to a JetStream cluster of Trellis.
	Joined() bool
}

// Member is this server's part in the import of a cluster. Call Serve, Import and Place in that order, from one
// goroutine. Waiting may be called from any.
type Member struct {
	plan     *Plan
	log      *slog.Logger
	exchange *exchange
	status   atomic.Pointer[status]
	offer    atomic.Pointer[offer] // nil from the commit on
	waiting  atomic.Pointer[string]

	nextReport time.Time
	warned     map[string]bool
}

// NewMember reads and checks the source of a plan for which [Plan.WithCluster] is true. The caller holds the lock of
// the store directory.
func NewMember(ctx context.Context, p *Plan, log *slog.Logger, progress *Progress) (*Member, error) {
	m := &Member{plan: p, log: log, warned: make(map[string]bool)}
	m.warn(p.Losses()...)
	m.wait("the other servers")
	if p.action == doPlace {
		m.enter(committed)
		return m, nil
	}
	offered, err := p.readOffer(ctx, log, progress)
	if err != nil {
		return nil, err
	}
	m.offer.Store(offered)
	if p.record.Cluster.Agreement == "" {
		m.enter(offering)
	} else {
		m.enter(imported)
	}
	p.record.Cluster.Started = true
	p.record.Cluster.Told = p.told
	return m, p.record.write(p.Dir)
}

// Serve begins to answer the other servers.
func (m *Member) Serve(network *transport.Transport) {
	m.exchange = newExchange(network, func() status { return *m.status.Load() }, m.offer.Load)
}

// Waiting says what the import waits for, or returns "" when clients may use JetStream.
func (m *Member) Waiting() string { return *m.waiting.Load() }

func (m *Member) enter(s stage) {
	next := &status{Stage: s, Agreement: m.plan.record.Cluster.Agreement, Decisions: m.plan.given()}
	if offered := m.offer.Load(); offered != nil {
		next.Offer = offered.Digest
	}
	m.status.Store(next)
	if s == uninvolved || s == finished {
		m.waiting.Store(new(string))
	}
}

// wait publishes what the import waits for, and logs it if that lasts.
func (m *Member) wait(format string, args ...any) {
	text := "The import of nats-server's cluster is waiting for " + fmt.Sprintf(format, args...)
	if last := m.waiting.Swap(&text); last == nil || *last != text {
		m.nextReport = time.Now().Add(firstReport)
	} else if time.Now().After(m.nextReport) {
		m.nextReport = time.Now().Add(reportInterval)
		m.log.Warn(text)
	}
}

// warn logs each text once.
func (m *Member) warn(texts ...string) {
	for _, text := range texts {
		if !m.warned[text] {
			m.warned[text] = true
			m.log.Warn(text)
		}
	}
}

// Import returns when every server has stored its part of the streams, or when this one joins without its own. The
// stream engine must not be open until then. After an error or a crash, the next start continues.
func (m *Member) Import(ctx context.Context, host Host) error {
	for m.plan.record.Finished.IsZero() {
		if err := m.advance(ctx, host); err != nil {
			return err
		}
		if m.plan.record.Finished.IsZero() && !wait.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
	m.offer.Store(nil)
	clear(m.exchange.offers)
	var keys []string
	for _, s := range m.plan.record.Cluster.Streams {
		if s.Memory {
			keys = append(keys, s.Key)
		}
	}
	if len(keys) == 0 {
		return nil
	}
	return host.WithTarget(ctx, func(to Target) error { return m.plan.createMemoryStreams(ctx, to, keys) })
}

// advance takes the next step towards a commit.
func (m *Member) advance(ctx context.Context, host Host) error {
	statuses := m.exchange.poll(ctx)
	own := &m.plan.record.Cluster
	switch {
	case m.anyAgrees(statuses, committed):
		return m.commit()
	case anyStatus(statuses, func(s status) bool { return s.Stage >= committed }):
		return m.joinLate(ctx, host)
	case own.Agreement == "" && !m.plan.told && host.Joined():
		return m.joinLate(ctx, host)
	case own.Agreement != "" && len(m.lagging(statuses, imported)) == 0:
		return m.tryCommit(ctx)
	}
	g := m.exchange.gather(ctx, statuses)
	switch {
	case !g.complete() && !anyDecided(statuses, g.partialToken()):
		m.waitForServers(g, host.Joined())
	case g.digest == own.Agreement:
		m.wait("%s to import", strings.Join(m.lagging(statuses, imported), ", "))
	case m.withdraw(ctx):
		return m.importPart(ctx, host, g)
	}
	return nil
}

func anyStatus(statuses map[string]status, matches func(status) bool) bool {
	for _, s := range statuses {
		if matches(s) {
			return true
		}
	}
	return false
}

func anyDecided(statuses map[string]status, token string) bool {
	return anyStatus(statuses, func(s status) bool { return slices.Contains(s.Decisions, token) })
}

// anyAgrees reports whether a server has reached a stage with this one's agreement.
func (m *Member) anyAgrees(statuses map[string]status, reached stage) bool {
	agreement := m.plan.record.Cluster.Agreement
	return anyStatus(statuses, func(s status) bool { return s.Stage >= reached && s.Agreement == agreement })
}

// lagging returns the servers of this one's agreement that have not reached a stage with it.
func (m *Member) lagging(statuses map[string]status, reached stage) []string {
	own := &m.plan.record.Cluster
	return slices.DeleteFunc(slices.Clone(own.Servers), func(server string) bool {
		return statuses[server].Stage >= reached && statuses[server].Agreement == own.Agreement
	})
}

func (m *Member) waitForServers(g *gathering, joined bool) {
	advice := "Start Trellis on the others. If they are lost, restart one server with " +
		m.plan.adding(g.partialToken())
	if joined {
		advice = "The others have formed a cluster already. To join it without the streams of this server, restart " +
			"it with " + m.plan.setting(keep)
	}
	m.wait("servers: it has %d of %d (%s), and %d of their directories. %s",
		len(g.servers), g.size, strings.Join(g.servers, ", "), len(g.directories), advice)
}

// tryCommit and withdraw each announce themselves before they look at the others. So of two servers that do one and the
// other at the same time, at least one sees that and backs off.
func (m *Member) tryCommit(ctx context.Context) error {
	m.enter(committing)
	if len(m.lagging(m.exchange.poll(ctx), imported)) > 0 {
		m.enter(imported)
		return nil
	}
	return m.commit()
}

// withdraw gives up this server's agreement, if it has one, and reports whether it could.
func (m *Member) withdraw(ctx context.Context) bool {
	if m.plan.record.Cluster.Agreement == "" {
		return true
	}
	m.enter(offering)
	if m.anyAgrees(m.exchange.poll(ctx), committing) {
		m.enter(imported)
		return false
	}
	return true
}

func (m *Member) commit() error {
	m.plan.record.Cluster.Placing = true
	if err := m.plan.finish(m.plan.record); err != nil {
		return err
	}
	m.enter(committed)
	return nil
}

// importPart stores the streams that a gathering gives this server, and deletes those of an earlier one.
func (m *Member) importPart(ctx context.Context, host Host, g *gathering) error {
	p, self := m.plan, m.exchange.network.Name()
	layout := g.layOut()
	work := part{whole: len(g.directories) >= g.size}
	var all []*sourceStream
	var mine []*placedStream
	for _, s := range layout {
		all = append(all, s.sourceStream)
		if s.importer == self {
			mine = append(mine, s)
		}
		if s.importer == self && !s.inMemory() {
			work.streams = append(work.streams, s.readBy(self))
		} else if slices.Contains(s.servers, self) {
			work.replicaBytes += s.size()
		}
	}
	if g.wanted && g.meta != nil {
		m.warn(slices.Concat(memoryLosses(g.meta), missingStreams(g.meta, all))...)
	}
	m.log.Info(fmt.Sprintf("Servers %s import %s of nats-server, and this one %d of them",
		strings.Join(g.servers, ", "), count(len(layout), "stream"), len(mine)))
	m.wait("this server to import")
	if err := host.WithTarget(ctx, func(to Target) error { return p.store(ctx, to, work) }); err != nil {
		return err
	}
	p.record.Source = p.own
	own := &p.record.Cluster
	own.Agreement = g.digest
	own.Imports = g.wanted
	own.Servers = g.offering
	for _, s := range mine {
		own.Streams = append(own.Streams, recordedStream{
			Key: s.key(), ID: p.streamID(p.record.Generation, s.sourceStream), Servers: s.servers, Memory: s.inMemory(),
		})
	}
	if err := p.record.write(p.Dir); err != nil {
		return err
	}
	m.enter(imported)
	return nil
}

// joinLate joins a cluster that was imported or founded without this server.
func (m *Member) joinLate(ctx context.Context, host Host) error {
	p := m.plan
	if p.told {
		return fmt.Errorf("the other servers have imported the cluster without this directory, and may have served "+
			"clients since. To join them without its streams, start with %s. To import again, remove the files of "+
			"Trellis on all servers", p.setting(keep))
	}
	if len(p.record.Owned) > 0 {
		if err := host.WithTarget(ctx, func(to Target) error { return p.store(ctx, to, part{}) }); err != nil {
			return err
		}
	}
	p.record.Cluster = clusterRecord{}
	if err := p.finish(p.record); err != nil {
		return err
	}
	m.log.Info(fmt.Sprintf("Joining a cluster that does not use the files of nats-server in %q", p.Source))
	m.enter(uninvolved)
	return nil
}
