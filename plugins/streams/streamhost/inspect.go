package streamhost

import (
	"context"

	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/plugins/streams/headroom"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// Inspect returns the contents of a running server's stores.
var Inspect = admin.Define[InspectRequest, Inspection](admin.StoreInspect)

// InspectRequest selects one store, or all if the name is empty.
type InspectRequest struct {
	Store string `json:"store,omitempty"`
}

// Inspection is the response to [Inspect].
type Inspection struct {
	Stores []StoreContents `json:"stores"`
	Failed []string        `json:"failed,omitempty"` // the configured stores that cannot be read
	// Disks tells a command how much room the server needs.
	Disks headroom.Disks `json:"disks,omitempty"`
}

// StoreContents is the output of `trellis store inspect` for one store.
type StoreContents struct {
	Name      string           `json:"name"`
	Driver    string           `json:"driver,omitempty"`
	Survives  string           `json:"survives,omitempty"`
	Sealed    bool             `json:"sealed"`
	Offline   string           `json:"offline,omitempty"`
	Roles     []string         `json:"roles,omitempty"`
	Streams   []string         `json:"streams,omitempty"` // only of a running server
	Documents int              `json:"documents"`
	Logs      []LogContents    `json:"logs,omitempty"`
	LogsThere int              `json:"logs_there,omitempty"` // of a store that is not configured
	Damage    []storage.Damage `json:"damage,omitempty"`
}

// LogContents describes one log.
type LogContents struct {
	ID     string          `json:"id"`
	Label  string          `json:"label,omitempty"`
	First  uint64          `json:"first"`
	Last   uint64          `json:"last"`
	Count  uint64          `json:"count"`
	Bytes  uint64          `json:"bytes"`
	Cut    *storage.Cut    `json:"cut,omitempty"`
	Damage []storage.Range `json:"damage,omitempty"`
}

// Read adds what an open store holds.
func (c *StoreContents) Read(ctx context.Context, s *store.Store) error {
	session, opening := s.Session()
	defer session.Close(ctx) //nolint:errcheck // nothing was written
	c.Survives = opening.Class.String()
	c.Sealed = s.Sealed()
	c.Damage = opening.Damage
	err := storage.EachLog(ctx, session, func(l *storage.LogInfo) error {
		c.Logs = append(c.Logs, LogContents{l.ID.String(), l.Label, l.First, l.Last, l.Count, l.Bytes, l.Cut, l.Damage})
		return nil
	})
	if err != nil {
		return err
	}
	return storage.EachDocument(ctx, session, func(*storage.Document) error {
		c.Documents++
		return nil
	})
}
