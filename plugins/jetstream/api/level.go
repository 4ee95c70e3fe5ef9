package api

import (
	"maps"
	"strconv"
)

// Level is the level of the JetStream API that this package describes. Clients and streams can
// require one.
const Level = 5

// RequiredLevelKey is the metadata that says which level of the API a stream or consumer requires.
const RequiredLevelKey = "_nats.req.level"

// RefusingKey is the metadata with which an answer says why a stream takes no messages for now. It is never stored.
const RefusingKey = "_trellis.refusing"

// UnavailableKey is the metadata with which an answer says why messages cannot be read for now. It is never stored.
const UnavailableKey = "_trellis.unavailable"

// Metadata that the server adds to answers.
const (
	metadataVersion = "_nats.ver"   // the version of the server that answers
	metadataLevel   = "_nats.level" // the level of the server that answers
)

// RequiredLevel is the lowest level of the API at which the stream can be served.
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

// StampedMetadata returns metadata as it is stored: with the required level, without what is only added to
// answers.
func stampedMetadata(metadata map[string]string, required int) map[string]string {
	stamped := make(map[string]string, len(metadata)+1)
	maps.Copy(stamped, metadata)
	delete(stamped, metadataVersion)
	delete(stamped, metadataLevel)
	delete(stamped, RefusingKey)
	delete(stamped, UnavailableKey)
	stamped[RequiredLevelKey] = strconv.Itoa(required)
	return stamped
}

// DescribedMetadata returns stored metadata as some answers have it: with version and level of the server.
func DescribedMetadata(stored map[string]string, version string) map[string]string {
	described := make(map[string]string, len(stored)+2)
	maps.Copy(described, stored)
	described[metadataVersion] = version
	described[metadataLevel] = strconv.Itoa(Level)
	return described
}
