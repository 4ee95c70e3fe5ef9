package simulation

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

var streamNames = []string{"X", "Y", "Z"}

// workload is an operator and a publisher. They are quick after each request of the operator, and slow otherwise.
type workload struct {
	*cluster
	cancel context.CancelFunc
	tasks  sync.WaitGroup
	busy   chan struct{}
}

// startWorkload starts the publisher, an operator who makes some requests, and users who deploy transforms.
func (c *cluster) startWorkload(random *rand.Rand, requests int) *workload {
	ctx, cancel := context.WithCancel(context.Background())
	w := &workload{cluster: c, cancel: cancel, busy: make(chan struct{}, 1)}
	operator, publisher := rand.New(rand.NewPCG(random.Uint64(), 0)), rand.New(rand.NewPCG(random.Uint64(), 0))
	w.tasks.Go(func() { w.publish(ctx, publisher) })
	w.tasks.Go(func() {
		for range requests {
			if !sleep(ctx, upTo(operator, pick(operator, 5*time.Millisecond, 100*time.Millisecond, 2*time.Second))) {
				return
			}
			w.operate(ctx, operator)
		}
	})
	for range min(requests, 2) {
		deployer := rand.New(rand.NewPCG(c.deployments.Uint64(), 0))
		w.tasks.Go(func() { w.deploy(ctx, deployer) })
	}
	w.hurry()
	return w
}

func (w *workload) stop() {
	w.cancel()
	w.tasks.Wait()
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

func (w *workload) hurry() {
	select {
	case w.busy <- struct{}{}:
	default:
	}
}

// publish writes to every copy that claims to lead. Its pauses double until the next hurry.
func (w *workload) publish(ctx context.Context, random *rand.Rand) {
	for pause := 2 * time.Millisecond; ; pause = min(2*pause, 2*time.Second) {
		select {
		case <-time.After(upTo(random, pause)):
		case <-w.busy:
			pause = 2 * time.Millisecond
		case <-ctx.Done():
			return
		}
		for _, s := range w.running() {
			for _, local := range s.controller.Copies() {
				if stream := local.Service().(*service).writable(); stream != nil {
					w.tasks.Go(func() { _ = w.history.publish(local.ID(), stream) }) // it may fail
				}
			}
		}
	}
}

// operate sends one request through any server, and takes a backup while the change is under way.
func (w *workload) operate(ctx context.Context, random *rand.Rand) {
	servers := w.running()
	if len(servers) == 0 {
		return
	}
	s := pick(random, servers...)
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	w.hurry()
	name, server, replicas := pick(random, streamNames...), pick(random, w.names...), pick(random, 1, 1, 2, 3, 3)
	a := s.meta.Lookup(account, name)
	var request string
	var err error
	spec := specOf(name, replicas)
	spec.Store = pick(random, "", "", dataStore, otherStore)
	switch choice := random.IntN(21); {
	case a == nil:
		request = "create"
		a, err = s.meta.Create(ctx, spec, "")
	case choice >= 16:
		request = "change the store of"
		spec.Replicas = pick(random, a.Replicas, a.Replicas, replicas)
		a, err = s.meta.Update(ctx, a.ID, spec, "")
	case choice < 2:
		request = "delete"
		err = w.delete(ctx, s, a)
	case choice < 9:
		request = "scale"
		spec.Store = a.Store
		a, err = s.meta.Update(ctx, a.ID, spec, pick(random, a.Members...))
	case choice < 11:
		request = "move"
		spec.Replicas = a.Replicas
		spec.Store = a.Store
		spec.Placement.Tags = []string{"!" + pick(random, a.Members...)}
		a, err = s.meta.Update(ctx, a.ID, spec, "")
	case choice < 14:
		request = "peer-remove"
		a, err = s.meta.ReplacePeer(ctx, a.ID, pick(random, a.Members...))
	case choice < 15:
		request = "cancel"
		a, err = s.meta.CancelChange(ctx, a, nil)
	default:
		w.Logf("OPERATOR evacuate %s: %v", server, s.meta.EvacuateServer(ctx, server))
		return
	}
	if err != nil {
		w.Logf("OPERATOR %s %s: %v", request, name, err)
		return
	}
	w.Logf("OPERATOR %s %s %v: members %v, leaving %v, lineage %d, store %q",
		request, name, a.ID, a.Members, a.Leaving, a.Lineage, a.Store)
	sleep(ctx, upTo(random, 30*time.Millisecond))
	w.backUp()
}

func (w *workload) delete(ctx context.Context, s *server, a *meta.Assignment) error {
	w.history.update(a.ID, func(p *promises) { p.mayBeDeleted = true })
	_, err := s.meta.Delete(ctx, a.ID)
	if err == nil {
		w.history.update(a.ID, func(p *promises) { p.deleted = true })
	}
	return err
}
