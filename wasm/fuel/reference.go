package fuel

// wazero allocates for every ref.func that runs, and keeps that memory as long as the instance. So the pass gives each
// referenced function an immutable global, and reads that instead.

// references are the functions that the code refers to.
type references struct {
	functions []uint32
	positions map[uint32]uint32 // in functions
}

func (r *references) positionOf(function uint32) uint32 {
	position, known := r.positions[function]
	if known {
		return position
	}
	if r.positions == nil {
		r.positions = make(map[uint32]uint32)
	}
	position = uint32(len(r.functions))
	r.positions[function] = position
	r.functions = append(r.functions, function)
	return position
}

func (r *references) appendGlobals(b []byte) []byte {
	for _, function := range r.functions {
		b = appendU32(append(b, typeFuncref, 0, opRefFunc), function)
		b = append(b, opEnd)
	}
	return b
}

// declare notes that a function is named outside the code.
func (m *module) declare(function uint32) {
	if m.declared == nil {
		m.declared = make(map[uint32]bool)
	}
	if uint64(function) < uint64(len(m.functions)) {
		m.declared[function] = true
	}
}

// replaceReference reads the index of the ref.func at start.
func (b *body) replaceReference(start int) {
	m := b.module
	function := b.u32()
	if !m.declared[function] { // its global would declare it
		b.fail(ErrMalformed, start, "function %d is not declared for references", function)
		return
	}
	global := m.globals + m.counters() + m.references.positionOf(function)
	b.points = append(b.points, point{at: start, kind: pointReference, number: global, until: b.at})
}
