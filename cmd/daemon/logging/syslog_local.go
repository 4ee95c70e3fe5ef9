//go:build !windows

package logging

import (
	"net"
)

// syslogSockets lists the paths of the local syslog on different systems.
var syslogSockets = []string{"/dev/log", "/var/run/syslog", "/var/run/log"}

// openSystemLog connects to the syslog of this machine.
func openSystemLog(p Process) (destination, error) { return dialLocalSyslog(p, syslogSockets) }

func dialLocalSyslog(p Process, sockets []string) (*syslog, error) {
	s := &syslog{facility: facilityDaemon, tag: tagOf(p)}
	s.dial = func() (net.Conn, error) { return dialAny([]string{"unixgram", "unix"}, sockets...) }
	return s, s.ensureConnected()
}
