package api

import (
	"maps"
	"strconv"
)

// Level is the level of the JetStream API that this package describes. Clients and streams can
// require one.
const Level = 5

// RequiredLevelKey is the metadata key for the API level that a stream or consumer requires.
const RequiredLevelKey = "_nats.req.level"

// RefusingKey is the metadata key for the reason why a stream currently refuses messages. It is never stored.
const RefusingKey = "_trellis.refusing"

// MovingKey is the metadata key that describes a stream's unfinished move to another store. It is never stored.
const MovingKey = "_trellis.moving"

// DeletedKey is the metadata key for the time at which a bucket's leader last deleted a single revision. No message
// tells a copy of the bucket that. It is never stored.
const DeletedKey = "_trellis.revision_deleted"

// UnavailableKey is the metadata key for the reason why messages currently cannot be read. It is never stored.
const UnavailableKey = "_trellis.unavailable"

// Metadata that the server adds to responses.
const (
	metadataVersion = "_nats.ver"   // the version of the responding server
	metadataLevel   = "_nats.level" // the API level of the responding server
)

// RequiredLevel returns the lowest API level that supports the stream.
func (c *StreamConfig) RequiredLevel() int {
	switch {
	case c.AllowBatched:
		return 4
	case c.AllowCounter, c.AllowAtomic, c.AllowSchedules, c.PersistMode == AsyncPersistMode:
		return 2
	case c.AllowMsgTTL, c.MarkerTTL > 0:
		return 1
	}
	return 0
}

// stampedMetadata returns metadata for storing: with the required level, and without the keys that only responses have.
func stampedMetadata(metadata map[string]string, required int) map[string]string {
	stamped := make(map[string]string, len(metadata)+1)
	maps.Copy(stamped, metadata)
	delete(stamped, metadataVersion)
	delete(stamped, metadataLevel)
	delete(stamped, RefusingKey)
	delete(stamped, MovingKey)
	delete(stamped, DeletedKey)
	delete(stamped, UnavailableKey)
	stamped[RequiredLevelKey] = strconv.Itoa(required)
	return stamped
}

// DescribedMetadata returns stored metadata with the server's version and level, for a response.
func DescribedMetadata(stored map[string]string, version string) map[string]string {
	described := make(map[string]string, len(stored)+2)
	maps.Copy(described, stored)
	described[metadataVersion] = version
	described[metadataLevel] = strconv.Itoa(Level)
	return described
}
