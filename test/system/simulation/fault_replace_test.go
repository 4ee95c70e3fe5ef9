//go:build simulation

package simulation

import (
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

var _ = register(&faults,
	action{name: "wipe", share: 0.4, applies: (*world).clustered, run: wipe},
	action{name: "restore", share: 0.3, applies: (*world).clustered, run: restore},
)

// wipe replaces a server with an empty one. The next may follow as soon as /healthz allows it.
func wipe(w *world, d dice) {
	if !w.copies.risk() {
		return
	}
	defer w.copies.recovered()
	if s := pick(d, w.servers...); w.copies.dispensable(s) {
		defer w.fault("wipe", "%s", s)()
		w.wiping.Store(true)
		defer w.wiping.Store(false)
		s.replaceFiles(image{})
	}
}

// restore takes a snapshot of a server's disk, and later puts the server back to it. As the manual requires, the other
// servers run meanwhile.
func restore(w *world, d dice) {
	s := pick(d, w.servers...)
	p := s.running()
	if p == nil || !w.copies.risk() {
		return
	}
	defer w.copies.recovered()
	w.logf("snapshot of %s", s)
	backup := p.disks.snapshot(faulty.LoseNothing())
	d.sleep(time.Second, 10*time.Second)
	defer w.alone()()
	w.await("all servers to be healthy before a restore", w.healthy)
	if w.copies.dispensable(s) {
		defer w.fault("restore", "%s", s)()
		s.replaceFiles(backup)
	}
}

func (s *server) replaceFiles(files image) {
	s.kill(faulty.LoseNothing())
	s.awaitExit()
	files.writeTo(s.dir)
	s.release()
	s.w.await(s.name+" to recover", s.healthy)
}
