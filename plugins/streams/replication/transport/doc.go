// Package transport connects the JetStream servers of one domain. It carries the frames of the consensus layer, calls
// and notifications.
//
// Packets are ordinary messages in the system account, so they cross routes and gateways, and no other account can
// send or see them. nats-server ignores their subjects:
//
//	$TRL.<domain>.hello        a server's name and session; every second, or every eight while all links are up
//	$TRL.<domain>.<session>    packets for one server; the session is random for each start
//
// Between two servers, a link turns those messages into an ordered byte stream of frames. It joins small frames into
// one packet and cuts large ones. It does not retransmit: a gap, a closed route or silence resets the link, which both
// sides report as the other server going down. A sender has at most one window of unacknowledged bytes on the way to
// each server, so replication never makes a route a slow consumer. A link is removed after ten minutes down.
//
// Lock order: Transport.receiving, then calls.mu or link.mu.
//
// The window is 8 MiB.
package transport
