//go:build simulation

package simulation

import (
	"syscall"
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

var _ = register(&faults,
	action{name: "kill", share: 0.7, run: kill},
	action{name: "power loss", share: 0.4, run: losePower},
	action{name: "restart", share: 0.3, run: restart},
)

func kill(w *world, d dice) {
	var end func()
	s := w.atMoment(d, func(s *server) {
		end = w.fault("kill", "%s", s)
		s.kill(faulty.LoseNothing())
	})
	defer end()
	stayDown(d, s)
}

func losePower(w *world, d dice) {
	var end func()
	victims := w.servers
	w.atMoment(d, func(s *server) {
		if d.chance(0.8) {
			victims = []*server{s}
		}
		end = w.fault("power loss", "%s", victims)
		for _, victim := range victims {
			victim.kill(pick(d, faulty.LoseUnsynced(), faulty.TearLast(d.Uint64()), faulty.LoseSome(d.Uint64())))
		}
	})
	defer end()
	stayDown(d, victims...)
}

func restart(w *world, d dice) {
	s := w.atMoment(d, func(*server) {})
	defer w.fault("restart", "%s", s)()
	w.loseMemory(s)
	s.hold(func(p *process) { p.signal(syscall.SIGTERM) })
	stayDown(d, s)
}

// stayDown releases servers after a while.
func stayDown(d dice, servers ...*server) {
	for _, s := range servers {
		d.sleep(poll, 6*time.Second/time.Duration(len(servers)))
		s.awaitExit()
		s.release()
	}
}
