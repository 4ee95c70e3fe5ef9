// Package simulation tests a whole cluster on virtual time: the transport, the meta group, the controller, replicas,
// the engine and the file driver, on faulty disks and a network in memory. It has no code but its tests.
//
// An operator creates, deletes and scales streams, and moves them to other servers and stores. Publishers write to
// them, and users deploy transforms, while servers crash, lose their disks or are restored from backups, and links
// fail. The checks are:
//
//   - No acknowledged message is lost, and no sequence is given twice, unless the only copy was destroyed.
//   - Only a committed change deletes data, and a deleted stream stays deleted.
//   - Once the faults end, every stream serves without an operator, and its replicas are equal.
//   - Replicas move to another store one at a time, followers first. In the end each is there, and nowhere else.
//   - A server that says it is healthy can stand in for another one.
//   - A refused deployment runs nowhere, a confirmed one is not lost, and in the end all servers run the same versions.
//
// It leaves out the JetStream API, consumers, memory and shared stores, observers and NATS Streaming. Package replica
// simulates consumers.
package simulation
