package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// Contents holds the records of a registry. The single ones are nil if they are missing.
type Contents struct {
	Info     *Info
	Node     *Node
	Nodes    *Nodes
	Clients  []*Client
	Channels []*Channel
	Bridges  []*Bridge
	Groups   []*Group // by ID
}

// Load reads the committed records whose keys match one of the filters, or all of them.
func (r *Registry) Load(ctx context.Context, filters ...string) (*Contents, error) {
	records := make(map[string]Record) // a key that is written meanwhile is read twice
	var f storage.Frame
	q := engine.Lookup{Select: engine.From, Filters: filters, Seq: 1, Messages: 1024, Bytes: 1 << 20}
	for {
		if _, err := r.stream.Get(ctx, &q, &f); errors.Is(err, engine.ErrNotFound) {
			return sortRecords(records), nil
		} else if err != nil {
			return nil, fmt.Errorf("reading the registry: %w", err)
		}
		for i := range f.Records {
			stored := &f.Records[i]
			q.Seq = stored.Seq + 1
			key := string(stored.Subject)
			if record := newRecord(key); record != nil {
				if err := decode(stored.Payload, record, maxPending); err != nil {
					return nil, fmt.Errorf("registry record %q: %w", key, err)
				}
				if g, ok := record.(*Group); ok {
					g.Saved = stored.Time
				}
				records[key] = record
			}
		}
	}
}

func newRecord(key string) Record {
	switch kind, _, _ := strings.Cut(key, "."); kind {
	case "info":
		return new(Info)
	case "node":
		return new(Node)
	case "nodes":
		return new(Nodes)
	case "client":
		return new(Client)
	case "channel":
		return new(Channel)
	case "bridge":
		return new(Bridge)
	case "group":
		return new(Group)
	}
	return nil
}

func sortRecords(records map[string]Record) *Contents {
	c := new(Contents)
	for record := range maps.Values(records) {
		switch r := record.(type) {
		case *Info:
			c.Info = r
		case *Node:
			c.Node = r
		case *Nodes:
			c.Nodes = r
		case *Client:
			c.Clients = append(c.Clients, r)
		case *Channel:
			c.Channels = append(c.Channels, r)
		case *Bridge:
			c.Bridges = append(c.Bridges, r)
		case *Group:
			c.Groups = append(c.Groups, r)
		}
	}
	slices.SortFunc(c.Groups, func(a, b *Group) int { return cmp.Compare(a.ID, b.ID) })
	return c
}
