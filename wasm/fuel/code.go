package fuel

// readCode returns the code section with every body metered.
func (m *module) readCode(r *reader) []byte {
	start := r.at
	m.bodies = r.count()
	if declared := len(m.functions) - m.imported; m.bodies != declared {
		r.fail(ErrMalformed, start, "%d functions are declared and %d have a body", declared, m.bodies)
		return nil
	}
	if m.estimate != nil {
		m.estimateCode(r)
		return nil
	}
	section := make([]byte, 0, 2*(r.end-r.at))
	if m.slice == 0 {
		section = appendU32(section, uint32(m.bodies))
	} else {
		section = appendU32(section, uint32(m.bodies)+1)
	}
	b := body{module: m}
	var w writer
	for i := range m.bodies {
		r.function = m.imported + i
		content := r.part(r.u32())
		b.reader = &content
		w.function(&b, m.parameters[m.functions[r.function]])
		r.err = content.err
		if r.err != nil {
			return nil
		}
		section = appendU32(section, uint32(len(w.out)))
		section = append(section, w.out...)
	}
	r.function = NoFunction
	if m.slice > 0 {
		refill := m.refill()
		section = append(appendU32(section, uint32(len(refill))), refill...)
	}
	return section
}

// A writer writes metered function bodies.
type writer struct {
	out     []byte
	counter uint32 // the global
	cache   uint32 // the local, an i64, that holds the counter where cached is set
	operand uint32 // the local, an i32, that saves an operand
	zero    uint32 // the local, a vector, that is never set
	// refill is the function to call when the counter is below zero. It is used only if sliced is set.
	refill uint32
	sliced bool
}

// function reads a body and leaves the metered one in out.
func (w *writer) function(b *body, parameters uint32) {
	groups, from, declared := readLocals(b.reader)
	types := b.reader.module[from:b.at]
	b.locals = parameters + declared
	b.scan(costEntry + costLocal*int64(declared))

	w.counter = b.module.globals
	w.cache = b.locals
	w.operand = b.locals + 1
	w.zero = b.locals + 2
	w.refill, w.sliced = uint32(len(b.module.functions)), b.module.slice > 0
	w.out = w.out[:0]
	if b.operand {
		groups++
	}
	if b.zeros {
		groups++
	}
	w.out = appendU32(w.out, groups+1)
	w.out = append(w.out, types...)
	w.out = append(w.out, 1, typeI64)
	if b.operand {
		w.out = append(w.out, 1, typeI32)
	}
	if b.zeros {
		w.out = append(w.out, 1, typeV128)
	}
	w.splice(b)
}

// readLocals returns the number of groups of locals, their offset, and the number of locals.
func readLocals(r *reader) (groups uint32, from int, declared uint32) {
	groups = uint32(r.count())
	from = r.at
	for range groups {
		start := r.at
		n := r.u32()
		if n > maxLocals-declared {
			r.fail(ErrLimit, start, "more than %d locals", maxLocals)
			return 0, from, 0
		}
		declared += n
		readValueType(r)
	}
	return groups, from, declared
}

// splice copies the instructions and inserts the code for each point. In a function or loop without calls, the counter
// is read from a local. It is always written through to the global, so that the host sees the right value after a trap.
func (w *writer) splice(b *body) {
	from := b.points[0].at
	cachedUntil := 0
	for i, p := range b.points {
		w.out = append(w.out, b.reader.module[from:p.at]...)
		from = p.at
		cached := p.at < cachedUntil || !b.calls && i > 0
		switch p.kind {
		case pointCharge:
			if p.cost > 0 {
				w.load(cached)
				w.subtract(p.cost)
				w.store(cached)
			}
		case pointCheck:
			w.load(cached)
			if p.cost > 0 {
				w.subtract(p.cost)
				w.storeAndCheck()
			} else {
				w.trapIfNegative()
			}
		case pointLoop:
			if p.until > 0 && !cached {
				w.load(false)
				w.local(opLocalSet, w.cache)
				cachedUntil = p.until
			}
		case pointLabel:
			w.out = appendU32(w.out, p.number)
			from = p.until
		case pointTable:
			w.local(opLocalGet, p.local)
			w.out = appendU32(append(w.out, opI32Eqz, opBrIf), p.number)
		case pointZeros:
			w.storeZeros(p.number)
			from = p.until
		case pointReference:
			w.out = appendU32(append(w.out, opGlobalGet), p.number)
			from = p.until
		case pointOperand:
			w.local(opLocalTee, w.operand)
			w.load(cached)
			w.price(p.rate)
			w.out = append(w.out, opI64Sub)
			w.storeAndCheck()
		}
	}
	w.out = append(w.out, b.reader.module[from:b.end]...)
}

func (w *writer) local(op byte, n uint32) {
	w.out = appendU32(append(w.out, op), n)
}

// load puts the counter on the stack.
func (w *writer) load(cached bool) {
	if cached {
		w.local(opLocalGet, w.cache)
	} else {
		w.out = appendU32(append(w.out, opGlobalGet), w.counter)
	}
}

func (w *writer) subtract(cost int64) {
	w.out = appendS64(append(w.out, opI64Const), cost)
	w.out = append(w.out, opI64Sub)
}

// store takes the counter from the stack.
func (w *writer) store(cached bool) {
	if cached {
		w.local(opLocalTee, w.cache)
	}
	w.out = appendU32(append(w.out, opGlobalSet), w.counter)
}

func (w *writer) storeAndCheck() {
	w.store(true)
	w.load(true)
	w.trapIfNegative()
}

func (w *writer) trapIfNegative() {
	w.out = append(w.out, opI64Const, 0, opI64LtS, opIf, typeNothing)
	if w.sliced {
		w.out = appendU32(append(w.out, opCall), w.refill)
		w.load(false) // refresh the cached copy
		w.local(opLocalSet, w.cache)
	} else {
		w.out = append(w.out, opUnreachable)
	}
	w.out = append(w.out, opEnd)
}

// price puts the price of the operand on the stack, as an i64.
func (w *writer) price(r rate) {
	w.local(opLocalGet, w.operand)
	w.out = append(w.out, opI64ExtendU)
	if r.shift != 0 {
		op, by := byte(opI64Shl), int64(r.shift)
		if by < 0 {
			op, by = opI64ShrU, -by
		}
		w.out = append(appendS64(append(w.out, opI64Const), by), op)
	}
	if r.limit != 0 {
		w.local(opLocalGet, w.operand)
		w.out = append(appendS64(append(w.out, opI32Const), int64(r.limit)), opI32LeU, opI64ExtendU, opI64Mul)
	}
}
