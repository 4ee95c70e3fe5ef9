package fuel

// The instructions that the pass handles or writes itself.
const (
	opUnreachable  = 0x00
	opNop          = 0x01
	opBlock        = 0x02
	opLoop         = 0x03
	opIf           = 0x04
	opElse         = 0x05
	opEnd          = 0x0b
	opBr           = 0x0c
	opBrIf         = 0x0d
	opBrTable      = 0x0e
	opReturn       = 0x0f
	opCall         = 0x10
	opCallIndirect = 0x11
	opDrop         = 0x1a
	opSelectTyped  = 0x1c
	opLocalGet     = 0x20
	opLocalSet     = 0x21
	opLocalTee     = 0x22
	opGlobalGet    = 0x23
	opGlobalSet    = 0x24
	opI64Store     = 0x37
	opMemoryGrow   = 0x40
	opI32Const     = 0x41
	opI64Const     = 0x42
	opF32Const     = 0x43
	opF64Const     = 0x44
	opI32Eqz       = 0x45
	opI32LeU       = 0x4d
	opI64LtS       = 0x53
	opI64GtS       = 0x55
	opI64Add       = 0x7c
	opI64Sub       = 0x7d
	opI64Mul       = 0x7e
	opI64Shl       = 0x86
	opI64ShrU      = 0x88
	opI64ExtendU   = 0xad
	opRefNull      = 0xd0
	opRefFunc      = 0xd2
	opMisc         = 0xfc
	opVector       = 0xfd
)

// The opMisc instructions that the pass handles. Lower numbers are the saturating conversions.
const (
	miscMemoryInit = 8
	miscDataDrop   = 9
	miscMemoryCopy = 10
	miscMemoryFill = 11
	miscTableInit  = 12
	miscElemDrop   = 13
	miscTableCopy  = 14
	miscTableGrow  = 15
	miscTableSize  = 16
	miscTableFill  = 17
)

const (
	vectorStore = 11
	vectorConst = 12
)

// Types as they are written in a module.
const (
	typeI32       = 0x7f
	typeI64       = 0x7e
	typeF32       = 0x7d
	typeF64       = 0x7c
	typeV128      = 0x7b
	typeFuncref   = 0x70
	typeExternref = 0x6f
	typeNothing   = 0x40 // of a block
	typeFunction  = 0x60
)

// An immediate is what follows an opcode.
type immediate uint8

const (
	unknown immediate = iota
	takesNothing
	takesBlockType
	takesLabel
	takesLabels
	takesIndex
	takesTwoIndices
	takesLocal
	takesGlobal
	takesSelectTypes
	takesAddress
	takesMemory // a memory index, which must be a zero byte
	takesTwoMemories
	takesIndexAndMemory
	takesNumber32
	takesNumber64
	takesFourBytes
	takesEightBytes
	takesSixteenBytes
	takesLane
	takesAddressAndLane
	takesReferenceType
	takesMisc
	takesVector
)

// An instruction is an entry of an opcode table. The zero value is an undefined opcode.
type instruction struct {
	immediate immediate
	cost      uint8
}

// span is a run of opcodes with the same immediate.
type span struct {
	first, last int
	immediate   immediate
}

// table builds an opcode table from spans, with a default cost of 1.
func table(spans []span, costs map[int]uint8) *[256]instruction {
	var rows [256]instruction
	for _, s := range spans {
		for op := s.first; op <= s.last; op++ {
			rows[op] = instruction{s.immediate, 1}
		}
	}
	for op, cost := range costs {
		rows[op].cost = cost
	}
	return &rows
}

// plain are the instructions of one byte.
var plain = table([]span{
	{opUnreachable, opNop, takesNothing},
	{opBlock, opIf, takesBlockType},
	{opElse, opElse, takesNothing},
	{opEnd, opEnd, takesNothing},
	{opBr, opBrIf, takesLabel},
	{opBrTable, opBrTable, takesLabels},
	{opReturn, opReturn, takesNothing},
	{opCall, opCall, takesIndex},
	{opCallIndirect, opCallIndirect, takesTwoIndices},
	{0x1a, 0x1b, takesNothing}, // drop, select
	{opSelectTyped, opSelectTyped, takesSelectTypes},
	{opLocalGet, opLocalTee, takesLocal},
	{opGlobalGet, opGlobalSet, takesGlobal},
	{0x25, 0x26, takesIndex},   // table.get, table.set
	{0x28, 0x3e, takesAddress}, // loads and stores
	{0x3f, opMemoryGrow, takesMemory},
	{opI32Const, opI32Const, takesNumber32},
	{opI64Const, opI64Const, takesNumber64},
	{opF32Const, opF32Const, takesFourBytes},
	{opF64Const, opF64Const, takesEightBytes},
	{0x45, 0xc4, takesNothing}, // comparisons, arithmetic, conversions, sign extension
	{opRefNull, opRefNull, takesReferenceType},
	{0xd1, 0xd1, takesNothing}, // ref.is_null
	{opRefFunc, opRefFunc, takesIndex},
	{opMisc, opMisc, takesMisc},
	{opVector, opVector, takesVector},
}, plainCosts)

// extended are the instructions with the prefix opMisc.
var extended = table([]span{
	{0, 7, takesNothing}, // saturating conversions
	{miscMemoryInit, miscMemoryInit, takesIndexAndMemory},
	{miscDataDrop, miscDataDrop, takesIndex},
	{miscMemoryCopy, miscMemoryCopy, takesTwoMemories},
	{miscMemoryFill, miscMemoryFill, takesMemory},
	{miscTableInit, miscTableInit, takesTwoIndices},
	{miscElemDrop, miscElemDrop, takesIndex},
	{miscTableCopy, miscTableCopy, takesTwoIndices},
	{miscTableGrow, miscTableFill, takesIndex},
}, extendedCosts)

// vectors are the instructions with the prefix opVector. The gaps are undefined; relaxed SIMD begins at 256.
var vectors = table([]span{
	{0, 11, takesAddress},
	{vectorConst, 13, takesSixteenBytes}, // v128.const, i8x16.shuffle
	{14, 20, takesNothing},
	{21, 34, takesLane},
	{35, 83, takesNothing},
	{84, 91, takesAddressAndLane},
	{92, 93, takesAddress},
	{94, 153, takesNothing},
	{155, 161, takesNothing},
	{163, 164, takesNothing},
	{167, 174, takesNothing},
	{177, 177, takesNothing},
	{181, 186, takesNothing},
	{188, 193, takesNothing},
	{195, 196, takesNothing},
	{199, 206, takesNothing},
	{209, 209, takesNothing},
	{213, 225, takesNothing},
	{227, 237, takesNothing},
	{239, 255, takesNothing},
}, vectorCosts)

// foreign names the unsupported features of common opcodes, for error messages.
var foreign = map[byte]string{
	0x06: "exceptions", 0x07: "exceptions", 0x08: "exceptions", 0x09: "exceptions", 0x0a: "exceptions",
	0x18: "exceptions", 0x19: "exceptions", 0x1f: "exceptions",
	0x12: "tail calls", 0x13: "tail calls",
	0x14: "typed function references", 0x15: "typed function references",
	0xd3: "garbage-collected types", 0xd4: "typed function references", 0xd5: "typed function references",
	0xd6: "typed function references",
	0xfb: "garbage-collected types", 0xfe: "threads",
}
