//go:build simulation

package simulation

import (
	"regexp"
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
		s.restoring.Store(true)
		defer s.restoring.Store(false)
		s.replaceFiles(backup)
	}
}

var missingOwner = regexp.MustCompile(`lacks the owner object (\S+)\. .* with the text (\w+)`)

// acceptBucket follows the advice of a restored server whose tiered store has deleted all its objects since the
// snapshot. That server cannot tell its bucket from a wrong one, and so refuses to start.
func (s *server) acceptBucket() bool {
	problem, _ := s.lastProblem.Load().(string)
	advice := missingOwner.FindStringSubmatch(problem)
	if advice == nil || !s.restoring.Load() {
		return false
	}
	s.w.logf("the bucket of %s is accepted", s)
	s.w.objects.mu.Lock()
	defer s.w.objects.mu.Unlock()
	s.w.objects.bucket[advice[1]] = []byte(advice[2])
	return true
}

func (s *server) replaceFiles(files image) {
	s.kill(faulty.LoseNothing())
	s.awaitExit()
	files.writeTo(s.dir)
	s.release()
	s.w.await(s.name+" to recover", s.healthy)
}
