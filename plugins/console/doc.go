// Package console is the module of the web console. It serves read-only pages on the monitoring port, and with the
// block console also logins and a port of its own.
package console
