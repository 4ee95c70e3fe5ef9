package store

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

var moveFromOption = option.TextOrList("move_from").AlwaysReloads().
	Doc("Stores whose contents move into this one while the server runs; `default` is the implicit store.")

// PlannedMove is a move that move_from asks for. Internal use: only the server needs it.
type PlannedMove struct {
	From, To string
	// Warning says why the source may not be what the operator means, with the position of the option. It is usually
	// empty.
	Warning string

	pos option.Position
}

// Moves returns the moves of the configuration, one for each source. Internal use: only the server needs it.
func (p *Plan) Moves() []PlannedMove { return slices.Clone(p.moves) }

// Moves returns the moves of the active configuration. Internal use: only the server needs it.
func (s *Stores) Moves() []PlannedMove {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.plan.Moves()
}

// moveTarget returns the store that the contents of another move to, or "".
func (p *Plan) moveTarget(from string) string {
	for _, move := range p.moves {
		if move.From == from {
			return move.To
		}
	}
	return ""
}

// withoutMoveFrom returns a store's block without move_from, which does not affect the open store.
func withoutMoveFrom(block *option.Value) *option.Value {
	kept := *block
	kept.Fields = slices.DeleteFunc(slices.Clone(block.Fields), func(f option.Field) bool {
		return hostTable.Lookup(f.Key) == hostTable.Lookup("move_from")
	})
	return &kept
}

// readMoves reads the move_from of a store. It adds no move that would close a cycle.
func (p *planner) readMoves(to string, settings *option.Settings) {
	pos := settings.PosOf("move_from")
	for _, from := range moveFromOption.Get(settings) {
		chain := p.plan.chainFrom(to)
		switch other := p.plan.moveTarget(from); {
		case from == "" || to == "":
			p.report.Errorf(pos, "move_from: the name of a store must not be empty")
		case from == to:
			p.report.Errorf(pos, "move_from: store %q cannot be moved to itself", to)
		case other != "":
			p.report.Errorf(pos, "move_from: store %q already moves to store %q; name it only once", from, other)
		case slices.Contains(chain, from):
			p.report.Errorf(pos, "move_from: the moves form a cycle (%s -> %s); remove the earlier move",
				from, strings.Join(chain, " -> "))
		default:
			p.plan.moves = append(p.plan.moves, PlannedMove{From: from, To: to, pos: pos})
		}
	}
}

// chainFrom returns a store, the store that it moves to, and so on.
func (p *Plan) chainFrom(name string) (chain []string) {
	for ; name != ""; name = p.moveTarget(name) {
		chain = append(chain, name)
	}
	return chain
}

// remainingStores returns the stores that no move empties.
func (p *Plan) remainingStores() []Planned {
	return slices.DeleteFunc(slices.Clone(p.Stores), func(s Planned) bool { return p.moveTarget(s.Name) != "" })
}

// planMoves checks the moves against the complete list of stores, and gives each its final target.
func (p *planner) planMoves() {
	moves := p.plan.Moves()
	for i := range moves {
		move := &moves[i]
		if refusal := p.plan.moveRefusal(move); refusal != "" {
			p.report.Errorf(move.pos, "move_from: %s", refusal)
		}
		// Data skips a store that is being emptied too, except on its way to a shared store, which may not take it.
		for _, next := range p.plan.chainFrom(move.To)[1:] {
			if p.plan.isShared(next) {
				break
			}
			move.To = next
		}
		if warning := p.plan.moveWarning(move); warning != "" {
			move.Warning = fmt.Sprintf("%v: move_from: %s", move.pos, warning)
		}
	}
	p.plan.moves = moves
}

func (p *Plan) isShared(name string) bool {
	planned := p.find(name)
	return planned != nil && planned.shared
}

// moveRefusal returns why a move can never run, or "".
func (p *Plan) moveRefusal(move *PlannedMove) string {
	switch {
	case p.Standby != nil && (p.Standby.Name == move.From || p.Standby.Name == move.To):
		return fmt.Sprintf("store %q is shared by an ft_group: stop the group, and use `trellis store migrate`",
			p.Standby.Name)
	case p.find(move.To).Driver.Describe().Capabilities&storage.Persistent == 0:
		return fmt.Sprintf("store %q is volatile, and would lose the data at a restart: "+
			"move to a store that keeps its data instead", move.To)
	case p.isShared(move.From) && p.isShared(move.To):
		return fmt.Sprintf("stores %q and %q are both shared: move to a local store first", move.From, move.To)
	case decrypts(p.includeImplicit().find(move.From), p.find(move.To)):
		return fmt.Sprintf("store %q is encrypted, but store %q is not: give it a `seal` block, "+
			"or decrypt the data with `%s` instead", move.From, move.To, p.moveCommand(move.From, move.To))
	}
	return ""
}

// decrypts reports whether a move would write encrypted data in plain form. from may be nil.
func decrypts(from, to *Planned) bool { return from != nil && from.Master != nil && to.Master == nil }

// moveWarning returns why a move may find no source, or "". That is no error, since the option may outlive its source.
func (p *Plan) moveWarning(move *PlannedMove) string {
	switch {
	case p.find(move.From) != nil:
		return ""
	case move.From != Implicit:
		return fmt.Sprintf("there is no store %q; correct the name, or remove it if that move is complete", move.From)
	case p.adopter != "":
		return fmt.Sprintf("the store in store_dir is configured as %q; use that name", p.adopter)
	case p.dir == "":
		return "without store_dir, each start takes the streams that any server has left in the temporary " +
			"directory; remove it when the move is complete"
	case !slices.Contains(p.chainFrom(Implicit), p.Of(Default)):
		return fmt.Sprintf("%q is the implicit store in store_dir; to move the default store, write %q",
			Implicit, p.Of(Default))
	}
	return ""
}
