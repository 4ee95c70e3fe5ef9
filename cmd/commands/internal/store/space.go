package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/plugins/streams/headroom"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file checks the disk space that a command takes from the server.

// disks measures the stores of a stopped server.
func (s *storeSet) disks() headroom.Disks {
	var stores []headroom.Store
	add := func(p *store.Planned) {
		if paths := p.Paths(); len(paths) > 0 {
			stores = append(stores, headroom.Store{Name: p.Name, Driver: p.Driver.Describe().Name, Path: paths[0]})
		}
	}
	for i := range s.plan.Stores {
		if s.plan.Stores[i].Name != store.Implicit {
			add(&s.plan.Stores[i])
		}
	}
	if implicit := s.plan.Find(store.Implicit); implicit != nil { // a restore may bring it into use
		add(implicit)
	}
	return headroom.Measure(s.options, stores)
}

// inspectRunning asks a running server for its stores and disks.
func inspectRunning(ctx context.Context, socket string) (result streamhost.Inspection, _ error) {
	err := admin.Socket(socket).Exchange(ctx, streamhost.Inspect.Name(), []byte("{}"), &result)
	return result, err
}

// inspectIfKnown is inspectRunning, but returns no stores and no disks for a server that cannot report them.
func inspectIfKnown(ctx context.Context, socket string) (none streamhost.Inspection, _ error) {
	server, err := inspectRunning(ctx, socket)
	if errors.Is(err, admin.ErrOlderRelease) {
		return none, nil
	}
	if _, hasAnswered := errors.AsType[admin.ServerError](err); hasAnswered { // it has no stores, but may have accounts
		return none, nil
	}
	if err != nil {
		return none, fmt.Errorf("the stores are in use, and no server responds: %w", err)
	}
	return server, nil
}

// spaceNeed is what a restore takes on the disks.
type spaceNeed struct {
	disks   headroom.Disks
	growth  map[string]int64 // at its peak, by store
	written map[string]int64
	// hasOthers is set if the server has logs that the restore does not replace.
	hasOthers bool
}

// estimateSpace compares the parts with the stores that are open. The others count as empty.
func (s *storeSet) estimateSpace(ctx context.Context, parts []restoredPart) (spaceNeed, error) {
	need := spaceNeed{disks: s.disks(), growth: make(map[string]int64), written: make(map[string]int64)}
	incoming := make(map[string][]storage.LogInfo)
	restored := make(streamSet)
	for _, part := range parts {
		incoming[part.into.Name] = append(incoming[part.into.Name], part.Logs...)
		need.written[part.into.Name] += int64(part.Report.Bytes)
		for _, l := range part.Logs {
			restored[store.StreamOfLog(l.ID)] = true
		}
	}
	if s.catalogue != nil {
		for name := range s.catalogue.Stores() {
			for _, id := range s.catalogue.In(name) {
				need.hasOthers = need.hasOthers || !restored[store.StreamOfLog(id)]
			}
		}
	}
	for name, logs := range incoming {
		disk := need.disks.Find(name)
		if disk == nil || compresses(s.plan.Find(name)) {
			continue
		}
		existing, err := logStates(ctx, s.Store(name))
		if err != nil {
			return need, err
		}
		need.growth[name] = peakGrowth(*disk, existing, logs)
	}
	return need, nil
}

// compresses reports whether a store may need much less space than its records have.
func compresses(p *store.Planned) bool {
	const setting = "compression"
	return p.Driver.Describe().Options.Lookup(setting) != nil && p.Settings.String(setting) != "none"
}

// logStates lists the logs of a store, which may be nil.
func logStates(ctx context.Context, in *store.Store) (map[storage.LogID]storage.LogState, error) {
	states := make(map[storage.LogID]storage.LogState)
	if in == nil {
		return states, nil
	}
	session, _ := in.Session()
	err := storage.EachLog(ctx, session, func(l *storage.LogInfo) error {
		states[l.ID] = l.LogState
		return nil
	})
	return states, err
}

// peakGrowth returns by how much a store grows at most while logs are written in order, each in place of its existing
// copy.
func peakGrowth(disk headroom.Disk, existing map[storage.LogID]storage.LogState, incoming []storage.LogInfo) int64 {
	var size, peak int64
	for _, l := range existing {
		size += disk.SizeOf(l)
	}
	before := max(size, disk.Data) // compressed logs take less than their estimate, and must not count as growth
	for _, l := range incoming {
		size += disk.SizeOf(l.LogState) - disk.SizeOf(existing[l.ID])
		peak = max(peak, size)
	}
	return peak - before
}

// checkSpace refuses a restore that does not fit, or that would stop the publishes to the streams that it leaves alone.
// Without such streams it only warns, because a server that was full must fit on a disk of the same size.
func (s *storeSet) checkSpace(need spaceNeed) error {
	err := need.disks.CheckGrowth(need.growth)
	if lack, _ := errors.AsType[*headroom.SpaceError](err); lack != nil && lack.Reserve > 0 && !need.hasOthers {
		fmt.Fprintf(s.notes, "warning: the disk of %s will be nearly full, so the server may refuse publishes\n",
			lack.Path)
		return nil
	}
	return adviseOnSpace(err)
}

func adviseOnSpace(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w.\nNothing was changed. Free some space, or give the store a larger disk", err)
}
