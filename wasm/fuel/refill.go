package fuel

// refill returns the body of the function that tops the counter up to a slice from the reserve. If the reserve is too
// small, the guest traps with the counter below zero. Otherwise the function grows memory by zero pages. Runtimes do
// that outside compiled code, where the garbage collector can stop the goroutine.
func (m *module) refill() []byte {
	counter, reserve := m.globals, m.globals+1
	const taken = 0 // the only local: the amount to transfer
	get := func(b []byte, global uint32) []byte { return appendU32(append(b, opGlobalGet), global) }
	set := func(b []byte, global uint32) []byte { return appendU32(append(b, opGlobalSet), global) }

	b := []byte{1, 1, typeI64}
	// Take what a whole slice lacks, or the whole reserve if that is less.
	b = get(appendS64(append(b, opI64Const), m.slice), counter)
	b = get(append(b, opI64Sub, opLocalTee, taken), reserve)
	b = get(append(b, opI64GtS, opIf, typeNothing), reserve)
	b = append(b, opLocalSet, taken, opEnd)

	b = set(append(get(b, reserve), opLocalGet, taken, opI64Sub), reserve)
	b = set(append(get(b, counter), opLocalGet, taken, opI64Add), counter)
	b = append(get(b, counter), opI64Const, 0, opI64LtS, opIf, typeNothing, opUnreachable, opEnd)
	if m.memory {
		b = append(b, opI32Const, 0, opMemoryGrow, 0, opDrop)
	}
	return append(b, opEnd)
}
