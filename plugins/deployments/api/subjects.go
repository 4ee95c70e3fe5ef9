package api

import "strconv"

// Prefix begins the subjects of all requests.
const Prefix = "$SYS.REQ.PLUGIN."

// The subjects of requests. The body of the first two is a [DeployRequest], and that of the others a [Request].
const (
	DeploySubject   = Prefix + "DEPLOY"
	DryRunSubject   = Prefix + "DRYRUN" // not a member of the request, which an earlier release would ignore
	RollbackSubject = Prefix + "ROLLBACK"
	RemoveSubject   = Prefix + "REMOVE"
	HistorySubject  = Prefix + "HISTORY"
	ListSubject     = Prefix + "LIST"
)

// UploadPrefix begins the subjects of a module's chunks.
const UploadPrefix = Prefix + "UPLOAD."

// UploadSubject returns the subject of the chunk at offset in a module of the given size. Offset 0 begins an upload.
func UploadSubject(size, offset int) string {
	return UploadPrefix + strconv.Itoa(size) + "." + strconv.Itoa(offset)
}

// EventPrefix begins the subjects of events. An event is published in the system account, and in the owner's account.
const EventPrefix = "$SYS.EVENT.PLUGIN."

// EventType is the schema name in every [Event].
const EventType = "io.trellis.advisory.v1.deployment"

// EventSubject returns the subject of the events of a transform.
func EventSubject(action Action, name string) string {
	return EventPrefix + string(action) + "." + name
}
