// Command snapshot makes the only node of a nats-streaming-server cluster write a Raft snapshot and truncate its log.
// The server itself does that only after two to four minutes. The arguments are the node's ID, dir and log_path.
package main
