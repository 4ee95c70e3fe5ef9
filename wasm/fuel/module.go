package fuel

import (
	"bytes"
	"cmp"
	"strings"
)

// The names under which mutable i64 globals are exported.
const (
	// Global is the counter.
	Global = "trellis:fuel"
	// Reserve refills the counter in modules metered by [Slice].
	Reserve = "trellis:reserve"
)

// Limits on a module. None exceeds the corresponding limit of browsers.
const (
	maxModule  = 64 << 20
	maxLocals  = 50_000
	maxTable   = 1 << 20 // elements of all tables together, of 8 bytes each
	maxTables  = 100
	maxNesting = 1 << 16
)

// Sections by their numbers.
const (
	sectionCustom = iota
	sectionType
	sectionImport
	sectionFunction
	sectionTable
	sectionMemory
	sectionGlobal
	sectionExport
	sectionStart
	sectionElement
	sectionCode
	sectionData
	sectionDataCount
)

// places gives the order of sections by id. The data count section was added later, so its id is out of order.
var places = [...]int{
	sectionType: 1, sectionImport: 2, sectionFunction: 3, sectionTable: 4, sectionMemory: 5, sectionGlobal: 6,
	sectionExport: 7,
	sectionStart:  8, sectionElement: 9, sectionDataCount: 10, sectionCode: 11, sectionData: 12,
}

var preamble = []byte("\x00asm\x01\x00\x00\x00")

// A module holds the state of rewriting a module.
type module struct {
	parameters []uint32 // how many parameters each type has
	results    []uint32 // how many results each type has
	functions  []uint32 // the type of each function, imports first
	imported   int      // how many functions are imports
	globals    uint32   // how many globals there are, imports included; the counter gets this index
	bodies     int      // how many function bodies were read
	initial    int64
	slice      int64 // 0 for a counter without a reserve
	memory     bool  // the module has one
	place      int   // of the last section that was written, custom ones aside
	out        []byte
	references references
	declared   map[uint32]bool // the functions that code may refer to
	estimate   *estimate       // nil unless the pass only estimates, and writes no code
}

// Meter returns the module with a fuel counter added to it, whose value at instantiation is initial: the budget of the
// start function and of initialisers. The same bytes and initial value always give the same result. The source is not
// changed and not kept. Every error is an *[Error]. Memory and time are bounded by a multiple of the size of the
// module. Safe for concurrent use.
func Meter(source []byte, initial int64) ([]byte, error) { return meter(source, initial, 0) }

// Slice is like [Meter], for guests that may run long. Their budget is in the global [Reserve], which starts at
// initial, and the counter gets one slice of it at a time. Between slices the guest leaves compiled code, so the
// longest pause that it can force on the garbage collector is one slice. The remaining fuel is the sum of both globals.
// In the tightest loops it is up to 50 % slower than Meter.
func Slice(source []byte, initial, slice int64) ([]byte, error) {
	return meter(source, initial, max(slice, 1))
}

func meter(source []byte, initial, slice int64) ([]byte, error) {
	m := module{initial: initial, slice: slice}
	out, err := m.rewrite(source)
	if err != nil || len(m.references.functions) == 0 {
		return out, err
	}
	m = module{initial: initial, slice: slice, references: m.references} // their globals precede the code
	return m.rewrite(source)
}

func (m *module) rewrite(source []byte) ([]byte, error) {
	r := reader{module: source, end: len(source), function: NoFunction}
	if len(source) > maxModule {
		r.fail(ErrLimit, 0, "%d bytes, more than %d", len(source), maxModule)
	} else if !bytes.HasPrefix(source, preamble) {
		r.fail(ErrMalformed, 0, "not a WebAssembly module of version 1")
	}
	r.bytes(uint32(len(preamble)))
	if m.estimate == nil {
		m.out = make([]byte, 0, len(source)+len(source)/2)
	} else {
		m.estimate.check(&r, "bytes")
	}
	m.out = append(m.out, preamble...)
	for r.more() {
		m.section(&r)
	}
	m.fillIn(len(places))
	if r.err == nil && m.bodies != len(m.functions)-m.imported {
		r.fail(ErrMalformed, r.end, "%d functions are declared and %d have a body",
			len(m.functions)-m.imported, m.bodies)
	}
	if r.err != nil {
		return nil, r.err
	}
	return m.out, nil
}

// section reads one section and writes its rewritten form.
func (m *module) section(r *reader) {
	start := r.at
	id := r.byte()
	content := r.part(r.u32())
	if id == sectionCustom {
		name := content.name()
		if m.estimate != nil {
			m.estimate.addCustomSection(r)
			if name == "name" {
				m.readNames(&content)
			}
		} else if !holdsPositions(name) {
			m.out = append(m.out, r.module[start:r.at]...)
		}
		r.err = cmp.Or(r.err, content.err)
		return
	}
	if int(id) >= len(places) {
		r.fail(ErrUnsupported, start, "section %d", id)
		return
	}
	if r.err == nil && places[id] <= m.place {
		r.fail(ErrMalformed, start, "section %d is out of order", id)
		return
	}
	m.fillIn(places[id])
	m.place = places[id]
	from := content.at
	replaced := m.read(id, &content)
	content.finish("section")
	if replaced == nil {
		replaced = r.module[from:content.end]
	}
	m.write(id, replaced)
	r.err = content.err
}

// fillIn writes the sections of globals and exports if the module has none and they belong before the given place.
func (m *module) fillIn(place int) {
	if missing := places[sectionGlobal]; m.place < missing && missing < place {
		m.write(sectionGlobal, m.appendCounters(nil, 0, nil))
		m.place = missing
	}
	if missing := places[sectionExport]; m.place < missing && missing < place {
		m.write(sectionExport, m.appendExports(nil, 0, nil))
		m.place = missing
	}
}

func (m *module) write(id byte, content []byte) {
	if m.estimate != nil {
		return
	}
	m.out = append(m.out, id)
	m.out = appendU32(m.out, uint32(len(content)))
	m.out = append(m.out, content...)
}

// holdsPositions reports whether a custom section holds code offsets, which the pass invalidates.
func holdsPositions(name string) bool {
	return strings.HasPrefix(name, ".debug_") || strings.HasPrefix(name, "metadata.code.") ||
		name == "sourceMappingURL" || name == "external_debug_info"
}

// read decodes a section. It returns the content that replaces it, or nil.
func (m *module) read(id byte, r *reader) []byte {
	switch id {
	case sectionType:
		return m.readTypes(r)
	case sectionImport:
		m.readImports(r)
	case sectionFunction:
		return m.readFunctions(r)
	case sectionTable:
		return m.readTables(r)
	case sectionMemory:
		for range r.count() {
			m.readMemory(r)
		}
	case sectionGlobal:
		return m.readGlobals(r)
	case sectionExport:
		return m.readExports(r)
	case sectionStart, sectionDataCount:
		r.u32()
	case sectionElement:
		m.readElements(r)
	case sectionCode:
		return m.readCode(r)
	case sectionData:
		m.readData(r)
	}
	return nil
}
