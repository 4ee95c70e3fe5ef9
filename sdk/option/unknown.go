package option

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/sdk/option/suggest"
)

// maxPlaces is the most blocks that the error for a misplaced field names.
const maxPlaces = 3

// remainder describes a block from which a table has taken its own fields.
type remainder struct {
	table  *Table
	advice string
	block  *Node
}

// Rest returns a block with the fields that the table lacks, for a second table to read. If that lacks one too, its
// error suggests the names of both. Unless only a similar name fits, it adds advice, which may be empty.
func (t *Table) Rest(block *Node, advice string) *Value {
	rest := &Value{Kind: Map, Pos: block.Pos, remainder: &remainder{table: t, advice: advice, block: block}}
	for _, f := range block.Fields() {
		if t.Lookup(f.Key) == nil {
			rest.Fields = append(rest.Fields, Field{Key: f.Key, Pos: f.Pos, Referenced: f.Referenced, Value: f.Value})
		}
	}
	return rest
}

// Names returns the names of the table's options, and then their aliases.
func (t *Table) Names() []string {
	var names, aliases []string
	for _, o := range t.Options() {
		names = append(names, o.Name)
		aliases = append(aliases, o.Aliases...)
	}
	return append(names, aliases...)
}

// scope is a block with the tables that describe it.
type scope struct {
	key    string // empty for the top level of a file
	tables []*Table
	advice string
	outer  *scope // nil for the outermost block that is being read
}

func newScope(t *Table, block *Node) *scope {
	s := &scope{key: block.Key, tables: []*Table{t}, outer: block.scope}
	if block.Value != nil && block.Value.remainder != nil {
		r := block.Value.remainder
		s.tables = append(s.tables, r.table)
		s.advice = r.advice
		s.key = r.block.Key
		s.outer = cmp.Or(s.outer, r.block.scope)
	}
	return s
}

// remedy returns the end of the error for an unknown field: a similar name, the blocks that have such a field, or both.
func (s *scope) remedy(field *Node) string {
	var names []string
	for _, t := range s.tables {
		names = append(names, t.Names()...)
	}
	hint := suggest.Hint(field.Key, names...)
	places := strings.Join(s.placesOf(field), " or ")
	switch {
	case s.advice != "" && places != "": // a driver's setting may share its name with an unrelated option
		return "; " + s.advice + ". If you meant the option of the server, it belongs " + places + hint
	case hint != "" && places != "":
		return hint + " If not, it belongs " + places
	case places != "":
		return "; it belongs " + places
	case hint == "" && s.advice != "":
		return "; " + s.advice
	}
	return hint
}

// isOfFile reports whether the block is read as part of a whole file, and not as the settings of a driver or a module.
func (s *scope) isOfFile() bool {
	outermost := s
	for outermost.outer != nil {
		outermost = outermost.outer
	}
	return outermost.key == ""
}

// knownOptions returns a further line for the error for an unknown field, which lists the block's options. It is empty
// for the server's own options, whose errors are those of nats-server.
func (s *scope) knownOptions() string {
	if s.isOfFile() {
		return ""
	}
	var names []string
	for _, t := range s.tables {
		for _, o := range t.Options() {
			if o.Deprecated == "" && !slices.Contains(names, o.Name) {
				names = append(names, o.Name)
			}
		}
	}
	if len(names) == 0 {
		return "\n  No options are valid here."
	}
	return "\n  Valid options: " + strings.Join(names, ", ")
}

// placesOf describes the nearest blocks that have an option. It searches below this block first, and then moves
// outwards.
func (s *scope) placesOf(field *Node) []string {
	for around := s; around != nil; around = around.outer {
		if places := around.search(field); len(places) > 0 {
			return places
		}
	}
	return nil
}

// search describes the blocks at the smallest depth, from this one down, that have an option.
func (s *scope) search(field *Node) (places []string) {
	seen := make(map[*Table]bool) // tables can be recursive
	for level := []*scope{s}; len(level) > 0 && len(places) == 0; {
		var next []*scope
		for _, block := range level {
			if slices.ContainsFunc(block.tables, func(t *Table) bool { return t.couldRead(field) }) {
				places = append(places, block.describe())
			}
			next = append(next, block.inner(seen)...)
		}
		level = next
	}
	if len(places) > maxPlaces {
		return append(places[:maxPlaces], "in a similar block")
	}
	return places
}

// couldRead reports whether the table has an option for a field. A limit does not count for a list of the same name.
func (t *Table) couldRead(field *Node) bool {
	o := t.Lookup(field.Key)
	if o == nil {
		return false
	}
	isCollection := field.Kind() == List || field.Kind() == Map
	return o.Type != TypeNumber || !isCollection
}

// inner returns the blocks that this one can contain. It skips the tables in seen, and adds the others to it.
func (s *scope) inner(seen map[*Table]bool) (blocks []*scope) {
	for _, t := range s.tables {
		if seen[t] {
			continue
		}
		seen[t] = true
		for _, o := range t.Options() {
			if o.Table != nil {
				blocks = append(blocks, &scope{key: o.Name, tables: []*Table{o.Table}, outer: s})
			}
		}
	}
	return blocks
}

func (s *scope) describe() string {
	var path []string
	for block := s; block != nil && block.key != ""; block = block.outer {
		path = append(path, block.key)
	}
	if len(path) == 0 {
		return "at the top level"
	}
	slices.Reverse(path)
	return "in " + strconv.Quote(strings.Join(path, "."))
}
