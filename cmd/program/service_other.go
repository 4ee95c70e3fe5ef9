//go:build !windows

package program

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/plugins/module"
)

// notifyVariable names the socket for readiness notifications (systemd, Type=notify).
const notifyVariable = "NOTIFY_SOCKET"

// startExtension is how long the service manager is asked to wait after each report of a long start.
const startExtension = 5 * time.Minute

// supervise runs the program, and notifies the service manager of readiness if it has set notifyVariable.
func supervise(p Process, modules []module.Module) int {
	if socket := p.variable(notifyVariable); socket != "" {
		var extended atomic.Bool
		ready := p.Ready
		p.Starting = func(status string) { // a failure is reported with READY
			_ = notify(socket, fmt.Sprintf("STATUS=%s\nEXTEND_TIMEOUT_USEC=%d", status, startExtension.Microseconds()))
			extended.Store(true)
		}
		p.Ready = func() {
			if ready != nil {
				ready()
			}
			state := "READY=1"
			if extended.Load() {
				state += "\nSTATUS="
			}
			if err := notify(socket, state); err != nil {
				fmt.Fprintf(p.Stderr, "%s: cannot tell the service manager that the server is ready: %v\n", name, err)
			}
		}
	}
	return Run(context.Background(), p, modules...)
}

// notify sends a state to a service manager. An address that begins with "@" is an abstract socket.
func notify(socket, state string) error {
	manager, err := net.Dial("unixgram", socket)
	if err != nil {
		return err
	}
	defer manager.Close()
	_, err = manager.Write([]byte(state))
	return err
}
