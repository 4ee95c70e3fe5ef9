// Package running connects a command to a running server, for the requests of package admin.
package running
