package fuel

// Go's compiler clears every variable of more than a few words with memory.fill, often several times in a function. One
// such call can take a runtime longer than the rest of a short function. So the pass replaces it with a few stores, at
// the same cost in fuel.

// maxZeros is the most bytes that are cleared by stores.
const maxZeros = 512

// A constant is an i32.const.
type constant struct {
	value uint32
	at    int
}

// storeZeros replaces the current memory.fill, and the constants before it, with stores. It reports false unless the
// instruction writes a small, constant number of zeros.
func (b *body) storeZeros(before pattern) bool {
	value, size := b.numbers[0], b.numbers[1].value
	if before != patternNumbers || value.value != 0 || size == 0 || size > maxZeros || size%8 != 0 {
		return false
	}
	b.memory()
	if b.segment != unreachable {
		b.points[b.segment].cost += costBulk + int64(size/16)
		b.points = append(b.points, point{at: value.at, kind: pointZeros, number: size, until: b.at})
		b.operand, b.zeros = true, true
	}
	return true
}

// storeZeros clears memory at the address on the stack. It starts at the end, so an access out of bounds traps before
// anything is written.
func (w *writer) storeZeros(size uint32) {
	w.local(opLocalSet, w.operand)
	if size%16 != 0 {
		size -= 8
		w.local(opLocalGet, w.operand)
		w.out = appendU32(append(w.out, opI64Const, 0, opI64Store, 0), size)
	}
	for size > 0 {
		size -= 16
		w.local(opLocalGet, w.operand)
		w.local(opLocalGet, w.zero)
		w.out = appendU32(append(w.out, opVector, vectorStore, 0), size)
	}
}
