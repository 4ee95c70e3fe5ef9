package fuel_test

// down counts the local down to zero around a piece of code.
func down(local int, around ...any) []byte {
	return code(loop, void, code(around...), localGet, local, i32Const, 1, i32Sub, localTee, local, brIf, 0, end)
}

// programs use what the pass handles each in its way. Each exports "run", of one i32 to one i32 unless it says otherwise.
var programs = map[string]program{
	"straight": {routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32},
		code: code(localGet, 0, i32Const, 3, i32Add)}}},
	"loop": {routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32}, locals: []byte{i32},
		code: code(down(0, localGet, 1, localGet, 0, i32Add, localSet, 1), localGet, 1)}}},
	"nested loops": {routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32}, locals: []byte{i32, i32},
		code: code(down(0, i32Const, 5, localSet, 1, down(1, localGet, 2, i32Const, 1, i32Add, localSet, 2)), localGet, 2)}}},
	"loop of calls": {routines: []routine{
		{export: "run", params: []byte{i32}, results: []byte{i32}, locals: []byte{i32},
			code: code(down(0, localGet, 1, call, 1, localSet, 1), localGet, 1)},
		{params: []byte{i32}, results: []byte{i32}, code: code(localGet, 0, i32Const, 7, i32Add)}}},
	"loops beside calls": {routines: []routine{
		{export: "run", params: []byte{i32}, results: []byte{i32}, locals: []byte{i32},
			code: code(i32Const, 4, localSet, 1, call, 1, down(1, nop), i32Const, 4, localSet, 1, down(1, call, 1),
				down(0, i32Const, 2, localSet, 1, down(1, nop)), call, 1, globalGet, 0)},
		{code: code(globalGet, 0, i32Const, 1, i32Add, globalSet, 0)}},
		globals: [][]byte{code(i32, 1, i32Const, 5, end)}},
	"if and else": {routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32},
		code: code(localGet, 0, if_, i32, i32Const, 1, else_, i32Const, 2, i32Const, 3, i32Add, end)}}},
	"if alone": {routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32},
		code: code(localGet, 0, if_, void, i32Const, 9, localSet, 0, end, localGet, 0)}}},
	"jump table": {routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32}, locals: []byte{i32},
		code: code(block, void, block, void, block, void, localGet, 0, brTable, 2, 0, 1, 2, end,
			i32Const, 10, localSet, 1, br, 1, end, i32Const, 20, localSet, 1, end, localGet, 1)}}},
	// As Go's compiler writes functions. Blocks run in the order 0, 2, 1, and that again for each round, then 3.
	"blocks in any order": {routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32}, locals: []byte{i32, i32, i32},
		code: code(loop, void, block, void, block, void, block, void, block, void, localGet, 1, brTable, 3, 0, 1, 2, 3,
			end, localGet, 2, i32Const, 1, i32Add, localSet, 2, i32Const, 2, localSet, 1, br, 3,
			end, localGet, 2, i32Const, 10, i32Add, localSet, 2, localGet, 0, i32Const, 1, i32Sub, localTee, 0,
			if_, void, i32Const, 0, localSet, 1, br, 3, end, i32Const, 3, localSet, 1, br, 2,
			end, i32Const, 1, localSet, 1, i32Const, 3, localSet, 3, br, 1, // a number in another local is no place
			end, end, localGet, 2)}}},
	// The inner loop is where a block of the outer one was, and has a table by the same local.
	"tables within each other": {routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32}, locals: []byte{i32, i32},
		code: code(loop, void, block, void, block, void, localGet, 1, brTable, 1, 0, 1,
			end, localGet, 2, i32Const, 1, i32Add, localSet, 2, i32Const, 0, localSet, 1,
			loop, void, block, void, localGet, 1, brTable, 1, 0, 2,
			end, localGet, 0, i32Eqz, if_, void, i32Const, 7, localSet, 1, br, 3, end,
			localGet, 0, i32Const, 1, i32Sub, localSet, 0, i32Const, 0, localSet, 1, br, 2,
			end, end, end, localGet, 2)}}},
	"code that cannot run": {routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32},
		code: code(localGet, 0, return_, loop, void, i32Const, 1, if_, void, br, 1, else_, nop, end, br, 0, end, i32Const, 1, grow, 0)}},
		memory: code(0, 1)},
	"values on the stack": {routines: []routine{
		{export: "run", params: []byte{i32}, results: []byte{i32},
			code: code(localGet, 0, i32Const, 1, loop, 1, i32Add, localTee, 0, localGet, 0, i32Const, 50, i32LtU, if_, 2, i32Const, 2, br, 1, end, end)},
		{params: []byte{i32, i32}, results: []byte{i32}, code: code(localGet, 0)},
		{params: []byte{i32}, results: []byte{i32}, code: code(localGet, 0)}}},
	"recursion": {routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32},
		code: code(localGet, 0, i32Eqz, if_, i32, i32Const, 0, else_, localGet, 0, i32Const, 1, i32Sub, call, 0, i32Const, 2, i32Add, end)}}},
	"calls through a table": {routines: []routine{
		{export: "run", params: []byte{i32}, results: []byte{i32}, code: code(localGet, 0, callIndirect, 1, 0)},
		{results: []byte{i32}, code: code(i32Const, 11)},
		{results: []byte{i32}, code: code(i32Const, 12)}},
		table: code(0, 4), elements: [][]byte{code(0, i32Const, 0, end, 2, 1, 1)}},
	"division by zero": {routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32},
		code: code(i32Const, 100, localGet, 0, i32DivU)}}},
	"unreachable": {routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32},
		code: code(localGet, 0, if_, void, unreachable, end, i32Const, 1)}}},
	"memory": {routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32},
		code: code(i32Const, 0, i32Const, 65, i32Const, number(1000), misc, memoryFill, 0,
			i32Const, number(2000), i32Const, 8, localGet, 0, misc, memoryCopy, 0, 0,
			i32Const, 4, i32Const, 1, i32Const, 3, misc, memoryInit, 0, 0, misc, 9, 0,
			localGet, 0, grow, 0, memorySize, 0, i32Add)}},
		memory: code(1, 1, 5), count: leb(1), data: [][]byte{code(1, bytesOf([]byte("hello")))}},
	// Zeros of several numbers to an address, and bytes before them of which some stay.
	"zeros": {routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32},
		code: code(i32Const, 0, i32Const, number(65), i32Const, number(1000), misc, memoryFill, 0,
			localGet, 0, i32Const, 0, i32Const, 40, misc, memoryFill, 0,
			localGet, 0, i32Const, number(100), i32Add, i32Const, 0, i32Const, 32, misc, memoryFill, 0,
			i32Const, number(200), i32Const, 0, i32Const, 7, misc, memoryFill, 0,
			i32Const, number(300), i32Const, 0, i32Const, number(520), misc, memoryFill, 0, i32Const, 1)}},
		memory: code(0, 1)},
	"tables": {routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32},
		code: code(refNull, funcref, localGet, 0, misc, tableGrow, 0, i32Const, 0, refNull, funcref, i32Const, 3, misc, tableFill, 0,
			i32Const, 0, i32Const, 1, i32Const, 2, misc, tableCopy, 0, 0, i32Const, 1, i32Const, 0, i32Const, 1, misc, tableInit, 0, 0, misc, 13, 0)}},
		table: code(1, 6, 9), elements: [][]byte{code(1, 0, 1, 0)}},
	"vectors": {routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32}, locals: []byte{v128},
		code: code(localGet, 0, vector, 17, vector, 12, make([]byte, 16), vector, leb(0xae), vector, 27, 2)}}},
	"a host's function": {imports: []string{"visit"}, routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32},
		code: code(down(0, call, 0), localGet, 0)}}},
	"a start function": {routines: []routine{
		{export: "run", params: []byte{i32}, results: []byte{i32}, code: code(globalGet, 0)},
		{locals: []byte{i32}, code: code(i32Const, 20, localSet, 0, down(0, globalGet, 0, i32Const, 3, i32Add, globalSet, 0))}},
		globals: [][]byte{code(i32, 1, i32Const, 5, end)}, start: leb(1)},
}
