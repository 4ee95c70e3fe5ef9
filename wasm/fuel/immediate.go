package fuel

// immediate reads what follows an opcode.
func (b *body) immediate(kind immediate) {
	start := b.at
	switch kind {
	case takesBlockType:
		b.blockType()
	case takesLabel:
		b.target(start, b.u32())
	case takesLabels:
		for range b.count() {
			b.target(start, b.u32())
		}
		b.target(start, b.u32())
	case takesIndex:
		b.u32()
	case takesTwoIndices:
		b.u32()
		b.u32()
	case takesLocal:
		b.local = b.u32()
		if b.local >= b.locals { // the next index belongs to a local of the pass
			b.fail(ErrMalformed, start, "there is no local %d", b.local)
		}
	case takesGlobal:
		b.module.checkGlobal(b.reader, start, b.u32())
	case takesSelectTypes:
		for range b.count() {
			readValueType(b.reader)
		}
	case takesAddress:
		b.address()
	case takesMemory:
		b.memory()
	case takesTwoMemories:
		b.memory()
		b.memory()
	case takesIndexAndMemory:
		b.u32()
		b.memory()
	case takesNumber32:
		b.numbers[0] = b.numbers[1]
		b.numbers[1] = constant{uint32(b.signed(32)), start - 1}
	case takesNumber64:
		b.signed(64)
	case takesFourBytes:
		b.bytes(4)
	case takesEightBytes:
		b.bytes(8)
	case takesSixteenBytes:
		b.bytes(16)
	case takesLane:
		b.byte()
	case takesAddressAndLane:
		b.address()
		b.byte()
	case takesReferenceType:
		readReferenceType(b.reader)
	}
}

// blockType reads the type of a block: nothing, one value, or the index of a function type.
func (b *body) blockType() {
	start := b.at
	first := b.byte()
	if first == typeNothing || b.err != nil {
		return
	}
	b.at = start
	if first >= typeNothing && first < 0x80 { // a negative number of one byte
		readValueType(b.reader)
	} else if t := b.signed(33); t < 0 || t >= int64(len(b.module.parameters)) {
		b.fail(ErrMalformed, start, "there is no type %d", t)
	}
}

// address reads alignment and offset. Bit 6 of the alignment would name another memory.
func (b *body) address() {
	start := b.at
	if alignment := b.u32(); alignment >= 32 {
		b.fail(ErrUnsupported, start, "an alignment of 2^%d, or another memory", alignment)
	}
	b.u32()
}

// memory reads a memory index, which must be 0.
func (b *body) memory() {
	start := b.at
	if n := b.byte(); n != 0 {
		b.fail(ErrUnsupported, start, "memory %d", n)
	}
}
