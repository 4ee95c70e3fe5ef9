//go:build simulation

package simulation

import (
	"fmt"
	"syscall"
	"time"
)

var _ = register(&operations, action{name: "reload", share: 0.25, run: reload})

func reload(w *world, d dice) {
	s := pick(d, w.servers...)
	if p := s.running(); p != nil {
		defer w.operation("reload", "%s", s)()
		s.writeConfig(fmt.Sprint("max_connections: ", 1000+d.IntN(1000)))
		p.signal(syscall.SIGHUP)
		time.Sleep(poll)
	}
}
