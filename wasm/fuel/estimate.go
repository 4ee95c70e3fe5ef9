package fuel

import "time"

// Cost bounds what a runtime spends on a module. Sizes are in bytes.
type Cost struct {
	// Module is the memory of the module in its original, metered and decoded forms.
	Module int64
	// Code is the size of its machine code.
	Code int64
	// Scratch is the further memory that validation and compilation take, apart from Function.
	Scratch int64
	// Function is the working memory for the costliest function. Each thread of the compiler needs as much.
	Function int64
	// Instance is the memory of an instance, apart from its linear memory.
	Instance int64
	// Memory is the initial size of the linear memory.
	Memory int64
	// Time is the CPU time of a compilation.
	Time time.Duration
}

// Peak returns the memory of a compilation on one thread.
func (c Cost) Peak() int64 { return c.Module + c.Code + c.Scratch + c.Function }

// Estimate returns the cost of a module without compiling it. It stops with [ErrCost] as soon as the peak exceeds
// limit, so its own memory stays below that. Every error is an *[Error].
func Estimate(source []byte, limit int64) (Cost, error) {
	m := module{estimate: &estimate{limit: limit}}
	m.estimate.Module = moduleBase + modulePerByte*int64(len(source))
	m.estimate.Scratch = scratchBase + scratchPerByte*int64(len(source))
	m.estimate.Instance = instanceBase
	_, err := m.rewrite(source)
	if err != nil {
		return Cost{}, err
	}
	if m.estimate.growsTable {
		m.estimate.Instance += 2 * bytesPerTableSlot * maxTable
	}
	return m.estimate.Cost, nil
}

// Weights in bytes. They are measured for wazero; a test of package wasm compares them with its allocations.
const (
	moduleBase     = 96 << 10
	scratchBase    = 160 << 10
	modulePerByte  = 4
	scratchPerByte = 2

	// A declaration is a type, an import, a function, a global, an export or an element segment.
	modulePerDeclaration   = 400
	scratchPerDeclaration  = 400
	instancePerDeclaration = 96
	// An entry is a parameter or result of a type, an element, a data segment or a name.
	modulePerEntry     = 96
	scratchPerEntry    = 192
	instancePerElement = 64

	instanceBase      = 64 << 10
	bytesPerTableSlot = 8
	bytesPerPage      = 64 << 10
)

// estimate accumulates the cost of a module while it is read. A nil estimate does nothing.
type estimate struct {
	Cost
	limit          int64
	mutableGlobals int64
	growsTable     bool
	function       functionShape
}

// check fails if the cost has passed the limit. cause names what was added last.
func (e *estimate) check(r *reader, cause string) {
	if e.Peak() > e.limit {
		r.fail(ErrCost, r.at, "its %s need more than %d bytes to compile", cause, e.limit)
	}
}

// declarations reads the length of a vector of declarations.
func (m *module) declarations(r *reader, what string) int {
	n := r.count()
	if e := m.estimate; e != nil {
		e.Module += int64(n) * modulePerDeclaration
		e.Scratch += int64(n) * scratchPerDeclaration
		e.Instance += int64(n) * instancePerDeclaration
		e.check(r, what)
	}
	if r.err != nil {
		return 0
	}
	return n
}

// entries reads the length of a vector within a declaration.
func (m *module) entries(r *reader, what string) int {
	n := r.count()
	if e := m.estimate; e != nil {
		e.Module += int64(n) * modulePerEntry
		e.Scratch += int64(n) * scratchPerEntry
		e.check(r, what)
	}
	if r.err != nil {
		return 0
	}
	return n
}

func (e *estimate) addCustomSection(r *reader) {
	e.Module += modulePerEntry
	e.Scratch += scratchPerEntry
	e.check(r, "custom sections")
}

func (e *estimate) addToInstance(bytes int64) {
	if e != nil {
		e.Instance += bytes
	}
}

func (e *estimate) addGlobal(mutable bool) {
	if e != nil && mutable {
		e.mutableGlobals++
	}
}

// Subsections of the custom section "name".
const (
	namesOfModule = iota
	namesOfFunctions
	namesOfLocals
)

// readNames checks the custom section "name". wazero allocates for each declared length before it reads the entries,
// and does not keep to the sizes of the subsections.
func (m *module) readNames(r *reader) {
	for r.more() {
		id := r.byte()
		content := r.part(r.u32())
		switch id {
		case namesOfModule:
			content.bytes(content.u32())
		case namesOfFunctions:
			m.readNameMap(&content)
		case namesOfLocals:
			for range m.entries(&content, "names") {
				content.u32()
				m.readNameMap(&content)
			}
		default:
			content.at = content.end
		}
		content.finish("names")
		r.err = content.err
	}
}

func (m *module) readNameMap(r *reader) {
	for range m.entries(r, "names") {
		r.u32()
		r.bytes(r.u32())
	}
}
