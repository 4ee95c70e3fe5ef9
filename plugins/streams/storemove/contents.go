package storemove

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// recordOverhead is about the most that a driver adds to a record, besides a share of its size.
const recordOverhead = 64

// contents describes what the source holds, and whether that fits into the target.
func (s *Server) contents(ctx context.Context, q Selection) (*Contents, error) {
	source, target := s.Stores.Store(q.From), s.Stores.Store(q.To)
	c := &Contents{Configured: s.has(q.From), Room: -1}
	for _, name := range []string{q.From, q.To} {
		if s.isShared(name) {
			c.Shared = name
			c.Owns = source != nil && name == q.From || target != nil && name == q.To
		}
	}
	inv, err := s.takeInventory(ctx, q.From)
	if err != nil {
		return nil, err
	}
	for _, stream := range inv.all {
		if stream.selectedBy(q) {
			c.Matches++
		}
	}
	c.Elsewhere = elsewhere(inv, q)
	c.Holders = s.holders(inv, q.From)
	var copied listing
	if len(inv.logs) > 0 { // a finished move is checked again and again, and its target may be large
		copied, err = list(ctx, target)
		if err != nil {
			return nil, err
		}
	}
	s.measure(c, inv, copied, q)
	c.Staying = s.staying(inv, q)
	if !c.Configured {
		return c, nil
	}
	c.Refusal = s.refusal(q)
	if s.isShared(s.Stores.NameOf(store.Default)) && s.Stores.LocalNameOf(store.Default) == q.From {
		c.Notes = []string{noteOnNewReplicas(q.From)}
	}
	if source == nil || target == nil {
		return c, nil
	}
	c.Refusal = cmp.Or(c.Refusal, s.downloadRefusal(inv, q))
	c.Room = s.room(target)
	c.Notes = append(c.Notes, notesOn(inv, source, target)...)
	return c, nil
}

// elsewhere describes the named stream if a third store has it. An account's streams there are not asked for.
func elsewhere(inv *inventory, q Selection) string {
	for _, s := range inv.all {
		if q.Stream != "" && s.selectedBy(q) && s.store != "" && !s.holds(q.From) && !s.holds(q.To) {
			return fmt.Sprintf("%s is in store %q, and not in %q", s, s.store, q.From)
		}
	}
	return ""
}

// measure counts what is still to move.
func (s *Server) measure(c *Contents, inv *inventory, copied listing, q Selection) {
	add := func(id streamID) {
		want, have := inv.streams[id], copied.streams[id]
		bytes, records := want.bytes-min(have.bytes, want.bytes), want.records-min(have.records, want.records)
		c.Bytes += bytes
		c.Needed += bytes + bytes/8 + records*recordOverhead
	}
	for _, stream := range inv.held {
		if s.moves(stream, q) {
			c.Items++
			add(stream.id)
		}
	}
	if inv.hasDeployments() && s.movesState(q) {
		c.Items++
		for _, id := range inv.deployments {
			add(ownerOf(id))
		}
	}
	if inv.meta && s.movesState(q) {
		c.Items++
		add(ownerOf(inv.metaLog))
	}
}

// holders says why the server would not start whole without a store.
func (s *Server) holders(inv *inventory, name string) (holders []string) {
	addf := func(format string, args ...any) { holders = append(holders, fmt.Sprintf(format, args...)) }
	for _, role := range s.Roles {
		if s.Stores.NameOf(role) == name {
			addf("`%s` in the storage block: set it to another store, and reload", role)
		}
	}
	if len(inv.held) > 0 {
		addf("%s%s", inv.held[0], andMore(len(inv.held)-1))
	}
	if inv.hasDeployments() {
		addf("the deployed transforms")
	}
	if inv.meta {
		addf("the cluster's metadata")
	}
	if len(inv.unknown) > 0 {
		addf("data that nothing running on the server owns: log %q%s",
			slices.Min(inv.unknown), andMore(len(inv.unknown)-1))
	}
	switch absent := len(inv.absentLogs(name)); {
	case s.Stores.Locked(name):
		addf("data that cannot be read, because the store's key is missing or wrong")
	case absent > 0 && s.Stores.Store(name) == nil:
		addf("%d logs that are offline: configure the store again, and restart", absent)
	case absent > 0:
		addf("%d logs that are being created or deleted", absent)
	}
	return holders
}

func andMore(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" and %d more", n)
}

func notesOn(inv *inventory, source, target *store.Store) (notes []string) {
	if source.Sealed() && !target.Sealed() {
		notes = append(notes, fmt.Sprintf("store %q is encrypted, but store %q is not", source.Name(), target.Name()))
	}
	keepsRemovedBytes := source.Description().Capabilities&(storage.Persistent|storage.Erases) == storage.Persistent
	if !source.Sealed() && target.Sealed() && (keepsRemovedBytes || source.Name() == store.Implicit) {
		notes = append(notes, noteOnPlainText(source))
	}
	if inv.stale > 0 {
		notes = append(notes, fmt.Sprintf("store %q has stale copies of %d logs: delete its data when you remove it",
			source.Name(), inv.stale))
	}
	// The verdict on the implicit store says to keep its directory anyway.
	if name := foreignEntry(source.Path()); name != "" && source.Name() != store.Implicit {
		notes = append(notes, fmt.Sprintf("keep the directory of store %q, which also holds %q", source.Name(), name))
	}
	return notes
}

// noteOnPlainText says how to get rid of what removed messages have left in an unsealed store.
func noteOnPlainText(source *store.Store) string {
	const remains = "the files of store %q keep unencrypted copies of the moved messages%s"
	if source.Name() == store.Implicit {
		return fmt.Sprintf(remains, source.Name(),
			" until the server deletes them, which it logs: when move_from is done, or else at a reload or stop")
	}
	return fmt.Sprintf(remains, source.Name(), ": delete its data when you have removed it from the configuration")
}

// foreignEntry returns an entry of a store's directory that is not the store's, such as another store or a key, or "".
func foreignEntry(dir string) string {
	entries, _ := os.ReadDir(dir) // the store may be a file, or have no path
	for _, entry := range entries {
		if !storedir.IsOfFileStore(entry.Name()) {
			return entry.Name()
		}
	}
	return ""
}
