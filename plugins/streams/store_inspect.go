package streams

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/headroom"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// inspectTimeout bounds the listing of one store.
const inspectTimeout = 30 * time.Second

// inspect answers `trellis store inspect`.
func (m *storeManager) inspect(q streamhost.InspectRequest) (result streamhost.Inspection, _ error) {
	names := m.storeNames()
	switch {
	case len(names) == 0:
		return result, fmt.Errorf("server %q has no storage", m.Broker().Name())
	case q.Store == "":
	case slices.Contains(names, q.Store):
		names = []string{q.Store}
	default:
		return result, fmt.Errorf("there is no store %q in the configuration", q.Store)
	}
	for _, name := range names {
		contents, err := m.inspectStore(name)
		if err != nil {
			contents.Offline = err.Error()
			result.Failed = append(result.Failed, name)
		}
		result.Stores = append(result.Stores, contents)
	}
	result.Disks = m.disks()
	return result, nil
}

// disks measures the open stores that are in files.
func (m *storeManager) disks() headroom.Disks {
	var stores []headroom.Store
	for _, status := range m.stores.Statuses() {
		if open := m.stores.Store(status.Name); open != nil {
			stores = append(stores, headroom.Store{Name: status.Name, Driver: status.Driver, Path: open.Path()})
		}
	}
	return headroom.Measure(m.Options(), stores)
}

// storeNames returns the stores that are open, shared or listed in the catalogue, in order.
func (m *storeManager) storeNames() []string {
	names := slices.Concat(streamhost.NewStoreSet(m.stores).Names(), m.stores.Shared())
	names = slices.AppendSeq(names, maps.Keys(m.stores.Missing()))
	slices.Sort(names)
	return slices.Compact(names)
}

func (m *storeManager) inspectStore(name string) (c streamhost.StoreContents, err error) {
	c.Name = name
	for _, role := range store.Roles() {
		if m.stores.NameOf(role) == name {
			c.Roles = append(c.Roles, role.String())
		}
	}
	switch open := m.stores.Store(name); {
	case open != nil:
		ctx, cancel := context.WithTimeout(m.Context, inspectTimeout)
		defer cancel()
		c.Driver = open.Description().Name
		c.Streams = m.streamsIn(name)
		err = c.Read(ctx, open)
	case m.stores.Locked(name):
		err = fmt.Errorf("the key of store %q is missing or wrong", name)
	case slices.Contains(m.stores.Shared(), name):
		c.Offline = "it is shared, and this server does not have it open"
	default:
		c.Offline = "it is not configured"
		c.LogsThere = m.stores.Missing()[name]
	}
	return c, err
}

// streamsIn names the JetStream streams in a store. The logs of a sealed store have no labels that would.
func (m *storeManager) streamsIn(store string) (names []string) {
	e := m.Engine()
	if e == nil {
		return nil
	}
	for _, n := range (engine.StoreReload{Engine: e, Store: store}).Held() {
		if isJetStream(n) {
			names = append(names, diagnosis.StreamName(n.Account, n.Stream))
		}
	}
	slices.Sort(names)
	return names
}
