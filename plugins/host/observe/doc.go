// Package observe defines what servers report about their plugins: status, log lines, verdict counts, samples of a
// transform's input and output, and the result of a shadow run.
//
// The types are the JSON on the wire, and print themselves for the commands. Client data is quoted when it is printed,
// unless it is plain text, so it cannot add a line or a terminal control sequence. plugins/transforms fills the types
// in, and server/node serves the requests.
//
// Commands poll, and servers push nothing. So a slow or dead command needs no flow control and leaves nothing behind:
// log lines wait in a ring, and a tap ends when it is no longer polled. The server that a command talks to asks the
// others, because it alone knows the user's permissions, and because the admin socket reaches only one server.
//
// The commands send PLUGIN.STATUS, PLUGIN.LOGS, PLUGIN.TAP and PLUGIN.QUARANTINE to $SYS.REQ.SERVER.<id>. in the system
// account, or to $SYS.REQ. in a tenant's account. The response's data.servers has a report for each server. A request
// has:
//
//	scope      "cluster", or "server" for one report as data; PLUGIN.STATUS without it returns /pluginz
//	name       the plugin, except for the status
//	after      for logs: the cursor of each server's last report, by server_id
//	tap, rate  an ID of the caller's choice, and the samples per second; a request returns the samples since the last
package observe
