package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/rollout"
	"github.com/trellismq/trellis/plugins/host/observe"
)

var transformNames = []string{"p", "q"}

// A module is its version's source, repeated. The source ends with what the module does.
const (
	works       = "works"
	fails       = "fails"       // on every message
	refusedOnly = "refused by " // followed by a server's name
)

func (s *server) openDeployments() (err error) {
	s.pipeline = &pipeline{server: s, running: make(map[string]string)}
	s.deployer, err = rollout.Open(context.Background(), rollout.Options{
		Server: s.name, Runtime: s.pipeline, Log: s.cluster.Logger(s.name), Announce: func(*api.Event) {},
		Cluster: &rollout.Cluster{
			Meta: s.meta, Transport: s.transport, Topology: s.topology,
			Routed: func() []rollout.RoutedServer { return nil },
		},
		Stores:         func() []rollout.Store { return []rollout.Store{{Store: s.data}} },
		RollbackPolicy: func() rollout.RollbackPolicy { return rollout.RollbackPolicy{Window: time.Second, Share: 1} },
	})
	if err != nil {
		return err
	}
	var starting sync.WaitGroup
	starting.Go(func() { s.deployer.CatchUp(context.Background(), func() {}) })
	s.closers = append(s.closers, func() {
		s.deployer.Close()
		starting.Wait()
		if open := s.pipeline.count(0); open != 0 {
			s.cluster.Violate("%s leaves %d transforms open", s.name, open)
		}
	})
	return nil
}

// pipeline is a server's rollout.Runtime.
type pipeline struct {
	server *server

	mu      sync.Mutex
	running map[string]string // the source of each installed version, by name
	open    int
}

func (p *pipeline) count(change int) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open += change
	return p.open
}

func (p *pipeline) installed() map[string]string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.running)
}

func (p *pipeline) Authorize(c *rollout.Candidate, _ int) error {
	if strings.HasSuffix(c.Version.Source, refusedOnly+p.server.name) {
		return errors.New("refused")
	}
	return nil
}

func (p *pipeline) Open(_ context.Context, c *rollout.Candidate) (rollout.Instance, error) {
	if !bytes.HasPrefix(c.Module, []byte(c.Version.Source)) {
		p.server.cluster.Violate("%s opens %q with another module", p.server.name, c.Version.Source)
	}
	time.Sleep(upTo(p.server.cluster.delays, 100*time.Millisecond))
	p.count(1)
	return &instance{pipeline: p, name: c.Name, source: c.Version.Source}, nil
}

func (p *pipeline) OpenUnavailable(_ context.Context, c *rollout.Candidate, _ error) (rollout.Instance, error) {
	p.count(1)
	return &instance{pipeline: p, name: c.Name, source: "unavailable"}, nil
}

func (p *pipeline) Remove(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.running, name)
}

type instance struct {
	*pipeline
	name, source string
}

func (i *instance) Install() {
	if i.server.alive.Load() {
		i.server.cluster.deployed.note(&i.server.cluster.deployed.installed, i.source)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.running[i.name] = i.source
}

func (i *instance) Close() { i.count(-1) }

func (*instance) IsOutdated() bool { return false }

func (*instance) ModuleVersion() string { return "" }

func (i *instance) Verdicts() (v observe.Verdicts) {
	if strings.HasSuffix(i.source, fails) {
		v.Failed = 100
	}
	return v
}

func (*instance) BeginProbation(rollout.Instance) {}

func (*instance) EndProbation() {}

func (i *instance) Compare(context.Context) (observe.Comparison, error) {
	return observe.Comparison{Replayed: i.Verdicts().Failed, Regressions: i.Verdicts().Failed}, nil
}

func (i *instance) StartShadow(context.Context) (func() *observe.ShadowReport, error) {
	return func() *observe.ShadowReport { return &observe.ShadowReport{Equal: 1, Failed: i.Verdicts().Failed} }, nil
}

// deploymentHistory holds the sources of versions.
type deploymentHistory struct {
	mu                            sync.Mutex
	installed, refused, confirmed []string
}

func (h *deploymentHistory) note(list *[]string, source string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	*list = append(*list, source)
}

// deploy makes two changes, each through any server. They often meet those of another user.
func (w *workload) deploy(ctx context.Context, random *rand.Rand) {
	for range 2 {
		if !sleep(ctx, upTo(random, pick(random, 20*time.Millisecond, 2*time.Second))) {
			return
		}
		servers := w.running()
		if len(servers) == 0 {
			continue
		}
		s, q := pick(random, servers...), rollout.Request{Name: pick(random, transformNames...)}
		switch random.IntN(6) {
		case 0:
			_, err := s.deployer.Remove(ctx, q)
			w.Logf("USER removes %s through %s: %v", q.Name, s.name, err)
		case 1:
			_, err := s.deployer.Rollback(ctx, q, 0)
			w.Logf("USER rolls %s back through %s: %v", q.Name, s.name, err)
		default:
			w.deployVersion(ctx, random, s, q)
		}
	}
}

func (w *workload) deployVersion(ctx context.Context, random *rand.Rand, s *server, q rollout.Request) {
	behaviour := pick(random, works, works, works, fails, refusedOnly+pick(random, w.names...))
	source := fmt.Sprintf("%s %x %s", q.Name, random.Uint64(), behaviour)
	module := bytes.Repeat([]byte(source), 1+random.IntN(100))
	shadow := pick(random, 0, 0, 200*time.Millisecond)
	result, err := s.deployer.Deploy(ctx, q, rollout.Deployment{
		Module: module, Shadow: shadow,
		Version: func(*api.Version) (*api.Version, error) {
			size := int64(len(module))
			return &api.Version{Kind: api.WASM, Source: source, Digest: api.Digest(module), Size: size}, nil
		},
	})
	w.Logf("USER deploys %q through %s: %v", source, s.name, err)
	var failure *api.Error
	switch {
	case err == nil && shadow > 0 && behaviour == fails:
		w.Violate("%q is deployed although it failed in its shadow run", source)
	case err == nil:
		w.deployed.note(&w.deployed.confirmed, source)
	case !errors.As(err, &failure):
		w.Violate("a deployment fails without a code: %v", err)
	case failure.Code != api.Unknown && failure.Code != api.Incomplete:
		w.deployed.note(&w.deployed.refused, source)
	}
	if err == nil && len(result.Servers)+len(result.Offline) == 0 {
		w.Violate("the result of %q names no server", source)
	}
}

// runSameDeployments returns nil if every server runs the current versions of the same records.
func (c *cluster) runSameDeployments() error {
	first := c.running()[0]
	records := first.deployer.Records()
	if known := len(first.meta.Deployments()); known != len(records) {
		return fmt.Errorf("%s has %d records, and the meta group %d", first.name, len(records), known)
	}
	want := make(map[string]string)
	for _, r := range records {
		if v := r.Current(); v != nil {
			want[r.Name] = v.Source
		}
	}
	for _, s := range c.running() {
		if !slices.EqualFunc(s.deployer.Records(), records, func(a, b *rollout.Record) bool { return a.ID == b.ID }) {
			return fmt.Errorf("%s and %s have different records", s.name, first.name)
		}
		if running := s.pipeline.installed(); !maps.Equal(running, want) {
			return fmt.Errorf("%s runs %q, want %q", s.name, running, want)
		}
	}
	return nil
}

// checkDeploymentHistory compares what users were told with what the servers have done.
func (c *cluster) checkDeploymentHistory() {
	var recorded []string
	complete := true
	for _, r := range c.running()[0].deployer.Records() {
		complete = complete && r.Version(1) != nil
		for _, change := range r.History {
			if change.Version != nil {
				recorded = append(recorded, change.Version.Source)
			}
		}
	}
	c.deployed.mu.Lock()
	defer c.deployed.mu.Unlock()
	for _, source := range c.deployed.refused {
		if slices.Contains(c.deployed.installed, source) || slices.Contains(recorded, source) {
			c.Violate("%q was refused, and has run", source)
		}
	}
	for _, source := range c.deployed.confirmed {
		if complete && !slices.Contains(recorded, source) {
			c.Violate("%q was confirmed, and is lost", source)
		}
	}
	c.Logf("DEPLOYMENTS: %d confirmed, %d refused", len(c.deployed.confirmed), len(c.deployed.refused))
}
