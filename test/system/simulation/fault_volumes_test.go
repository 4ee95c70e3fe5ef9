//go:build simulation

package simulation

import (
	"errors"
	"sync"
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

var _ = register(&finales, action{name: "empty volumes", share: 0.15, applies: (*world).clustered, run: emptyVolumes})

// emptyVolumes restarts every server on an empty volume, each at a time of its own. Nothing is owed afterwards, but
// the cluster must serve again: by itself with `lost_volume: resume`, and otherwise after the commands of doctor.
func emptyVolumes(w *world, d dice) {
	w.await("the end of other losses", func() error {
		if !w.copies.risk() {
			return errors.New("a server is recovering")
		}
		return nil
	})
	disposable, spread := d.chance(0.7), pick(d, 300*time.Millisecond, 2*time.Second, 5*time.Second, 15*time.Second)
	defer w.fault("empty volumes", "within %v, disposable: %t", spread, disposable)()
	w.stopping.Store(true)
	w.lostMajority.Store(true)
	w.disposable.Store(disposable)
	for _, l := range w.ledgers.Range {
		l.(*ledger).forfeit("all volumes are emptied")
	}
	var restarts sync.WaitGroup
	for _, s := range w.servers {
		up, down := time.Duration(d.Int64N(int64(spread))), between(d, poll, spread)
		restarts.Go(func() {
			time.Sleep(up)
			w.logf("%s loses its volume", s)
			s.kill(faulty.LoseNothing())
			s.awaitExit()
			image{}.writeTo(s.dir)
			time.Sleep(down)
			s.release()
		})
	}
	restarts.Wait()
	w.await("the cluster to serve on empty volumes", func() error {
		err := retry(20*time.Second, w.healthy)
		if err != nil && !disposable {
			return errors.Join(err, w.acceptLosses(w.servers[0]))
		}
		return err
	})
}
