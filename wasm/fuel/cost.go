package fuel

// Version is the version of the cost table. It increases when any guest's cost rises, so that outdated budgets can be
// recognized.
const Version = 1

// Costs in units; the table is in the package comment.
const (
	costDivision     = 8
	costCall         = 2
	costCallIndirect = 8
	costHostCall     = 128
	costEntry        = 4
	costLocal        = 1
	costBulk         = 8
	costGrow         = 128
)

// plainCosts are the costs of one-byte instructions that differ from 1. The decoder adds the cost of calling an import.
var plainCosts = map[int]uint8{
	opBlock: 0, opLoop: 0, opElse: 0, opEnd: 0, opNop: 0,
	opCall: costCall, opCallIndirect: costCallIndirect,
	opMemoryGrow: costGrow,
	0x6d:         costDivision, 0x6e: costDivision, 0x6f: costDivision, 0x70: costDivision, // i32
	0x7f: costDivision, 0x80: costDivision, 0x81: costDivision, 0x82: costDivision, // i64
	0x91: costDivision, 0x95: costDivision, 0x9f: costDivision, 0xa3: costDivision, // f32 and f64, sqrt and div
}

// extendedCosts are the fixed costs of opMisc instructions that differ from 1.
var extendedCosts = map[int]uint8{
	miscMemoryInit: costBulk, miscMemoryCopy: costBulk, miscMemoryFill: costBulk,
	miscTableInit: costBulk, miscTableCopy: costBulk, miscTableFill: costBulk,
	miscTableGrow: costGrow,
}

// vectorCosts are the costs of SIMD instructions that are not 1: square roots and divisions.
var vectorCosts = map[int]uint8{0xe3: costDivision, 0xe7: costDivision, 0xef: costDivision, 0xf3: costDivision}

// A rate is the cost of an instruction whose work grows with the operand on top of the stack.
type rate struct {
	// shift is a power of two: the operand is divided by it if negative, else multiplied.
	shift int
	// limit, if set, is the largest operand that can succeed. A larger one costs only the fixed part.
	limit int32
}

// growRate is that of memory.grow: 1,024 units for each page of 64 KiB, of which an address space has 65,536.
var growRate = rate{shift: 10, limit: 1 << 16}

// bulkRates are the rates of opMisc instructions.
var bulkRates = map[uint32]rate{
	miscMemoryInit: {shift: -4}, miscMemoryCopy: {shift: -4}, miscMemoryFill: {shift: -4},
	miscTableInit: {}, miscTableCopy: {}, miscTableFill: {}, miscTableGrow: {},
}
