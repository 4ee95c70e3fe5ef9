package api

import (
	"log/slog"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/metakey"
)

// Keys in the metadata of streams and consumers.
const (
	// StoreKey names a stream's store.
	StoreKey = metakey.Store
	// FilterKey has the condition that the messages of a consumer must meet.
	FilterKey = metakey.Filter
	// OrderByKey holds what a consumer keeps in order: it delivers a key's next message after the acknowledgement.
	OrderByKey = metakey.OrderBy
	// DeclaredKey has the digest of the declaration that the module declare has applied last.
	DeclaredKey = metakey.Declared
	// AppliedKey describes the fields of that declaration, and names the cluster that has applied it.
	AppliedKey = metakey.Applied
	// AwaitsKey keeps a new stream from taking messages, until an update gives it an empty value. The module declare
	// lists in it the consumers that must exist first.
	AwaitsKey = metakey.Awaits
)

// PurgedSubject is where the system account gets the name of an account whose streams were purged, as a JSON string.
const PurgedSubject = "$NRG.declare.purged"

// Migrating reports whether the stream is the closed original or the copy of an online migration.
func (c *StreamConfig) Migrating() bool {
	return c.Metadata[metakey.Origin] != "" || c.Metadata[metakey.Closed] != ""
}

// CheckKeys refuses metadata with a misspelt trellis.* key, as the server does for a new stream.
func (c *StreamConfig) CheckKeys() error {
	return metakey.Stream.Check(slog.New(slog.DiscardHandler), c.Name, c.Metadata, nil)
}

// CheckKeys refuses metadata with a misspelt trellis.* key, as the server does for a new consumer.
func (c *ConsumerConfig) CheckKeys() error {
	return metakey.Consumer.Check(slog.New(slog.DiscardHandler), c.Name, c.Metadata, nil)
}

// IsServerKey reports whether a metadata key is one that the server sets, and not a client or a migration.
func IsServerKey(key string) bool {
	switch key {
	case metakey.Origin, metakey.Closed, metakey.InactiveThreshold:
		return false
	}
	isInternal := slices.ContainsFunc(metakey.All(), func(k metakey.Key) bool { return k.Internal && k.Name == key })
	return isInternal || strings.HasPrefix(key, "_nats.") || strings.HasPrefix(key, ReportPrefix)
}
