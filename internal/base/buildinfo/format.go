package buildinfo

// StoredFormat is the number of the data format that this build writes; see docs/reference/stored-formats.md.
//
// Format 4 stores these beyond format 3:
//
//	consumer filters, order per key  the author, counts and held messages
//	tiered store                     three logs and its objects, from the first upload (storage-drivers/tiered)
//	a migration's copy               the settings Origin and, until the cutover, Importing
//	deployed transform               the JSON document deployment/NAME; per module, a log "deployed module" with
//	                                 records of 256 KB
//	long stream                      index pages
//	MQTT session with many filters   pages of filters
//	stores of replicas               in cluster-meta, a server's stores and an assignment's store_move
//
// The release of format 4 ignores these optional fields:
//
//	stream      DeclaredLost, Dropped, UndeclaredDrops, PendingPurges; RescuedTo, the end of a rescued copy
//	consumer    Missed
//	assignment  named_store
//
// Format 5 stores these beyond format 4:
//
//	consumers of a cluster  in cluster-meta, the documents meta/consumer/ID and meta/consumer/ID/HASH; in a stream,
//	                        the source offset ".consumers"
//	high-water marks        the file trellis.marks
//	jumps of the clock      a stream's Timeline, and an MQTT session's clock
//	recovery                the bit "provisional" of a replica's position; next in meta-identity; in the catalogue,
//	                        notes on set-aside streams with one replica
//
// Format 6 stores this beyond format 5, once a cluster has begun a move into or out of a shared store:
//
//	moves of shared stores  in cluster-meta, the format level 4; to and to_shared in an assignment's store_move
//
// Format 7 stores this beyond format 6:
//
//	backups of sealed stores  the first line "trellis backup 2", and then an ordinary backup in encrypted pieces
//
// The releases of format 6 ignore the member "client" of an MQTT session, the header Nats-Mqtt-Published of a retained
// message, a consumer's Reasons, and the member "project" of a deployed version.
//
// Releases before 0.9 ignore the optional fields Epochs and Listed of a stream in a cluster. Only release 0.12 writes a
// stream's TrueRescuedTo. Releases before 0.12 ignore it and a consumer's FormerFilters, and drop the source offsets
// whose names end in " predecessors" or " restored".
const StoredFormat = 7
