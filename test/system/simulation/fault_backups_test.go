//go:build simulation

package simulation

import (
	"context"
	"os"
	"strings"
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

var _ = register(&finales,
	action{name: "new machines", share: 0.2, applies: (*world).clustered, run: restoreOnNewMachines})

// restoreOnNewMachines kills all servers after the work, and restores the backups of their stores into empty
// directories, in some seeds each on another server. The metadata is lost, and so are the streams in memory.
func restoreOnNewMachines(w *world, d dice) {
	d.sleep(faultPeriod/3, faultPeriod)
	w.stopping.Store(true)
	w.workers.Wait()
	w.await("all servers to be healthy before their backups", w.healthy)
	if w.copies.isDamaged() { // the backup of a damaged store fails
		return
	}
	defer w.fault("new machines", "from the backups of all servers")()
	w.lostMajority.Store(true)
	killAll(w.servers, faulty.LoseNothing())
	stores := []string{mainStore, otherStore}
	for _, s := range w.servers {
		s.awaitExit()
		for _, store := range stores {
			must(os.RemoveAll(s.backupFile(store)))
			s.expectOffline("backed up", "store", "backup", "--store", store, "--out", s.backupFile(store))
		}
	}
	shift := pick(d, 0, 1)
	for i, s := range w.servers {
		from := w.servers[(i+shift)%len(w.servers)]
		image{}.writeTo(s.dir)
		for _, store := range stores {
			s.expectOffline("restored", "store", "restore", "--store", store, "--from", from.backupFile(store))
		}
	}
	for _, s := range w.servers {
		s.release()
		d.sleep(poll, 8*time.Second)
	}
	w.await("the restored cluster", w.healthy)
	for _, st := range w.streams {
		if st.inMemory {
			w.await("the creation of "+st.name, func() error {
				_, err := w.admin.CreateStream(context.Background(), *st.config.Load())
				return err
			})
		}
	}
}

func (s *server) backupFile(store string) string { return s.dir + "-" + store + ".backup" }

// expectOffline runs a command for a stopped server, which must print a text.
func (s *server) expectOffline(text string, args ...string) {
	if out := s.offline(append(args, "-c", s.writeConfig())...); !strings.Contains(out, text) {
		s.w.violate(stuck, "%s on %s has failed: %s", strings.Join(args, " "), s, out)
	}
}
