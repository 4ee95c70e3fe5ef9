package fuel

// Kinds of imports and exports.
const (
	kindFunction = iota
	kindTable
	kindMemory
	kindGlobal
	kindTag
)

// readTypes returns the section with the type of the refill function appended, if there is one.
func (m *module) readTypes(r *reader) []byte {
	defined := m.declarations(r, "types")
	from := r.at
	for range defined {
		start := r.at
		if form := r.byte(); form != typeFunction && r.err == nil {
			r.fail(ErrUnsupported, start, "a type of form %#x", form)
		}
		parameters := m.entries(r, "parameters")
		for range parameters {
			readValueType(r)
		}
		results := m.entries(r, "results")
		for range results {
			readValueType(r)
		}
		m.results = append(m.results, uint32(results))
		m.parameters = append(m.parameters, uint32(parameters))
	}
	if m.slice == 0 {
		return nil
	}
	return append(appendVector(nil, defined, 1, r.module[from:r.at]), typeFunction, 0, 0)
}

// appendVector appends a vector of defined entries, whose length includes those that the caller will add.
func appendVector(b []byte, defined, added int, row []byte) []byte {
	return append(appendU32(b, uint32(defined+added)), row...)
}

func readValueType(r *reader) {
	start := r.at
	switch t := r.byte(); t {
	case typeI32, typeI64, typeF32, typeF64, typeV128, typeFuncref, typeExternref:
	default:
		r.fail(ErrUnsupported, start, "a value of type %#x", t)
	}
}

func readReferenceType(r *reader) {
	start := r.at
	if t := r.byte(); t != typeFuncref && t != typeExternref {
		r.fail(ErrUnsupported, start, "a reference of type %#x", t)
	}
}

func (m *module) readImports(r *reader) {
	for range m.declarations(r, "imports") {
		r.name()
		r.name()
		start := r.at
		switch kind := r.byte(); kind {
		case kindFunction:
			m.addFunction(r)
			m.imported++
		case kindTable:
			m.readTable(r, maxTable)
		case kindMemory:
			m.readMemory(r)
		case kindGlobal:
			m.readGlobalType(r)
			m.globals++
		default:
			r.fail(ErrUnsupported, start, "an import of kind %d", kind)
		}
	}
}

// readFunctions returns the section with the refill function appended, if there is one. It comes last, so that no index
// changes.
func (m *module) readFunctions(r *reader) []byte {
	defined := m.declarations(r, "functions")
	from := r.at
	for range defined {
		m.addFunction(r)
	}
	if m.slice == 0 {
		return nil
	}
	return appendU32(appendVector(nil, defined, 1, r.module[from:r.at]), uint32(len(m.parameters)))
}

func (m *module) addFunction(r *reader) {
	start := r.at
	t := r.u32()
	if uint64(t) >= uint64(len(m.parameters)) {
		r.fail(ErrMalformed, start, "there is no type %d", t)
	}
	m.functions = append(m.functions, t)
}

// readTables returns the section with a maximum size for each table: an equal share of maxTable. The runtime's memory
// limit does not count tables.
func (m *module) readTables(r *reader) []byte {
	count := r.count()
	if count > maxTables {
		r.fail(ErrLimit, r.at, "%d tables, more than %d", count, maxTables)
		return nil
	}
	out := appendU32(nil, uint32(count))
	for range count {
		out = append(out, m.readTable(r, uint32(maxTable/count))...)
	}
	return out
}

// readTable returns the type of a table, with its maximum size capped at limit.
func (m *module) readTable(r *reader, limit uint32) []byte {
	from := r.at
	readReferenceType(r)
	start := r.at
	smallest, largest := readLimits(r, "table")
	if smallest > limit {
		r.fail(ErrLimit, start, "a table of %d elements, more than %d", smallest, limit)
	}
	if r.err != nil {
		return nil
	}
	m.estimate.addToInstance(int64(smallest) * bytesPerTableSlot)
	return appendU32(appendU32([]byte{r.module[from], 1}, smallest), min(largest, limit))
}

func (m *module) readMemory(r *reader) {
	pages, _ := readLimits(r, "memory")
	if m.estimate != nil {
		m.estimate.Memory = int64(pages) * bytesPerPage
	}
	m.memory = true
}

// readLimits returns the minimum and maximum size.
func readLimits(r *reader, of string) (smallest, largest uint32) {
	start := r.at
	flags := r.byte()
	if flags > 1 {
		r.fail(ErrUnsupported, start, "a %s with flags %#x (shared, or of 64 bits)", of, flags)
	}
	smallest, largest = r.u32(), ^uint32(0)
	if flags == 1 {
		largest = r.u32()
	}
	return smallest, largest
}

func (m *module) readGlobalType(r *reader) {
	readValueType(r)
	start := r.at
	mutability := r.byte()
	if mutability > 1 {
		r.fail(ErrUnsupported, start, "a global of mutability %d", mutability)
	}
	m.estimate.addGlobal(mutability == 1)
}

// readGlobals returns the section with the counter appended.
func (m *module) readGlobals(r *reader) []byte {
	defined := m.declarations(r, "globals")
	from := r.at
	for range defined {
		m.readGlobalType(r)
		m.readConstant(r)
		m.globals++
	}
	return m.appendCounters(nil, defined, r.module[from:r.at])
}

// appendCounters appends a vector of globals, followed by the counter and its reserve. The one that the host fills gets
// the initial value.
func (m *module) appendCounters(b []byte, defined int, row []byte) []byte {
	b = appendVector(b, defined, int(m.counters())+len(m.references.functions), row)
	if m.slice != 0 {
		b = appendCounter(b, 0)
	}
	return m.references.appendGlobals(appendCounter(b, m.initial))
}

// counters returns the number of globals that hold fuel.
func (m *module) counters() uint32 {
	if m.slice == 0 {
		return 1
	}
	return 2
}

func appendCounter(b []byte, initial int64) []byte {
	return append(appendS64(append(b, typeI64, 1, opI64Const), initial), opEnd)
}

// readExports returns the section with the export of the counter appended.
func (m *module) readExports(r *reader) []byte {
	exports := m.declarations(r, "exports")
	from := r.at
	for range exports {
		start := r.at
		if name := r.name(); name == Global || name == Reserve {
			r.fail(ErrReserved, start, "an export is named %q", name)
		}
		start = r.at
		kind := r.byte()
		position := r.at
		index := r.u32()
		if kind >= kindTag {
			r.fail(ErrUnsupported, start, "an export of kind %d", kind)
		} else if kind == kindGlobal {
			m.checkGlobal(r, position, index)
		} else if kind == kindFunction {
			m.declare(index)
		}
	}
	return m.appendExports(nil, exports, r.module[from:r.at])
}

// appendExports appends a vector of exports, followed by those of the counters.
func (m *module) appendExports(b []byte, defined int, row []byte) []byte {
	if m.slice == 0 {
		return appendExport(appendVector(b, defined, 1, row), Global, m.globals)
	}
	return appendExport(appendExport(appendVector(b, defined, 2, row), Global, m.globals), Reserve, m.globals+1)
}

func appendExport(b []byte, name string, global uint32) []byte {
	b = append(appendU32(b, uint32(len(name))), name...)
	return appendU32(append(b, kindGlobal), global)
}

// checkGlobal fails for an index that the module does not define. The first such index will be the counter's, and the
// guest must not be able to access it.
func (m *module) checkGlobal(r *reader, offset int, index uint32) {
	if index >= m.globals {
		r.fail(ErrMalformed, offset, "there is no global %d", index)
	}
}

// readElements reads the element segments. The bits of a segment's flags: 1 not active, 2 with a table (or, not active:
// only declared), 4 with expressions instead of functions' indices.
func (m *module) readElements(r *reader) {
	for range m.declarations(r, "element segments") {
		start := r.at
		flags := r.u32()
		if flags > 7 {
			r.fail(ErrUnsupported, start, "an element segment with flags %#x", flags)
			return
		}
		if flags&1 == 0 {
			if flags&2 != 0 {
				r.u32()
			}
			m.readConstant(r)
		}
		start = r.at
		if flags&3 != 0 && flags&4 != 0 {
			readReferenceType(r)
		} else if flags&3 != 0 && r.byte() != 0 {
			r.fail(ErrUnsupported, start, "elements that are not functions")
		}
		elements := m.entries(r, "elements")
		m.estimate.addToInstance(int64(elements) * instancePerElement)
		for range elements {
			if flags&4 != 0 {
				m.readConstant(r)
			} else {
				m.declare(r.u32())
			}
		}
	}
}

func (m *module) readData(r *reader) {
	segments := m.entries(r, "data segments")
	m.estimate.addToInstance(int64(segments) * instancePerElement)
	for range segments {
		start := r.at
		switch flags := r.u32(); flags {
		case 0:
			m.readConstant(r)
		case 1:
		case 2:
			if r.u32() != 0 {
				r.fail(ErrUnsupported, start, "a data segment of another memory")
			}
			m.readConstant(r)
		default:
			r.fail(ErrUnsupported, start, "a data segment with flags %#x", flags)
		}
		r.bytes(r.u32())
	}
}

// readConstant reads a constant expression.
func (m *module) readConstant(r *reader) {
	for r.err == nil {
		start := r.at
		switch op := r.byte(); op {
		case opEnd:
			return
		case opI32Const:
			r.signed(32)
		case opI64Const:
			r.signed(64)
		case opF32Const:
			r.bytes(4)
		case opF64Const:
			r.bytes(8)
		case opGlobalGet:
			m.checkGlobal(r, start, r.u32())
		case opRefNull:
			readReferenceType(r)
		case opRefFunc:
			m.declare(r.u32())
		case opVector:
			if r.byte() != vectorConst {
				r.fail(ErrUnsupported, start, "a constant expression with a vector instruction")
			}
			r.bytes(16)
		default:
			r.fail(ErrUnsupported, start, "a constant expression with opcode %#x", op)
		}
	}
}
