//go:build !windows

package daemon

import (
	"context"
	"fmt"
	"net"
)

// notifyVariable names the socket on which a service manager awaits word that the
// service has started (systemd, Type=notify).
const notifyVariable = "NOTIFY_SOCKET"

// supervise runs the program and tells the service manager when it is ready, if
// that wants to know.
func supervise(p Process, drivers Drivers) int {
	if socket := p.variable(notifyVariable); socket != "" {
		ready := p.Ready
		p.Ready = func() {
			if ready != nil {
				ready()
			}
			if err := notify(socket, "READY=1"); err != nil {
				fmt.Fprintf(p.Stderr, "%s: cannot tell the service manager that the server is ready: %v\n", name, err)
			}
		}
	}
	return Run(context.Background(), p, drivers)
}

// notify sends a state to a service manager; an address that begins with "@" is not
// in the file system.
func notify(socket, state string) error {
	manager, err := net.Dial("unixgram", socket)
	if err != nil {
		return err
	}
	defer manager.Close()
	_, err = manager.Write([]byte(state))
	return err
}
