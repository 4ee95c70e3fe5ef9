package fuel

// Go's compiler clears every variable of more than a few words by a memory.fill, of which a function can have several. Runtimes work
// on each for longer than on the rest of a short function. So a few stores take the place of such an instruction, which cost as much fuel.

// maxZeros is up to how many bytes are cleared by stores.
const maxZeros = 512

// A constant is an i32.const.
type constant struct {
	value uint32
	at    int
}

// storeZeros has stores take the place of the memory.fill that is read, and of the constants before it. It reports false if what that writes is not a
// small known number of zeros.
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

// storeZeros clears memory at the address on the stack, from the end: if that is there, so is the rest, and nothing was written if not.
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
