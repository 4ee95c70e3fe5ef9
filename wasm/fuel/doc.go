// Package fuel adds a fuel counter to WebAssembly modules. A guest that loops or recurses endlessly traps after an
// amount of work that the host chooses, at the same instruction on every machine.
//
// [Meter] rewrites a module once, when it is loaded. It appends one mutable i64 global, exports it as [Global], and
// inserts a few instructions into every function. The cost of a straight-line segment is subtracted on entry. Wherever
// execution may repeat (function entries and the heads of loops with a back edge), a counter below zero traps with
// unreachable. Instructions whose work grows with an operand (bulk memory and table operations, memory.grow) are
// charged and checked before they run. No index changes and no import is added. Custom sections are kept, except those
// that hold code offsets (DWARF, source maps).
//
// The pass also optimizes guests written in Go. A jump between blocks through a br_table becomes a direct branch where
// possible, and the skipped instructions cost no fuel. A memory.fill of a few zeros becomes stores, at the same cost. A
// ref.func becomes a read of a global that is appended for it.
//
// # What the host does
//
//   - It asks [Estimate] what the module costs, before the runtime or [Meter] reads it.
//   - It validates the original, and meters only what the runtime accepts. The pass
//     checks what metering depends on (framing, nesting, the indices of globals and
//     locals, the whole instruction set), and the types of operands are left to the
//     runtime.
//   - It sets the global to the budget before each call and reads it after. A call
//     that failed and left the global below zero ran out of fuel; the error
//     itself only says unreachable. A call that returned is good whatever is left,
//     since the last stretch is charged without a check.
//   - The start function, and exported initialisers that the runtime calls by itself, run before the
//     host can set anything: their budget is the initial value given to Meter.
//   - It bounds what fuel does not: memory by a cap of the runtime, and the time of
//     host functions by themselves.
//   - Compiled code cannot be preempted, so a budget is also the longest pause that
//     the guest can force upon the garbage collector.
//
// # Costs
//
// One unit is about the work of one simple instruction. The table is a contract, because configurations contain
// budgets: a change that raises any guest's cost raises [Version].
//
//	instruction                                      units
//	block, loop, else, end, nop                      0
//	any other                                        1
//	integer division and remainder,
//	float division and square root                   8
//	call                                             2
//	call_indirect                                    8
//	call of an imported function                     128, its own work not included
//	entering a function                              4, and 1 for each declared local
//	memory.copy, memory.fill, memory.init            8, and 1 for each 16 bytes
//	table.copy, table.fill, table.init               8, and 1 for each element
//	memory.grow                                      128, and 1 for each 64 bytes asked for
//	table.grow                                       128, and 1 for each element asked for
//
// A request for more pages than an address space has cannot succeed and costs
// only the constant. Work that is charged is rounded down.
//
// # Supported features
//
// WebAssembly 2.0: multiple values, reference types, bulk memory, sign extension, saturating conversions, SIMD, mutable
// globals. Everything else is refused with an [Error] that names the function and the offset: tail calls, exceptions,
// threads and shared memory, relaxed SIMD, 64-bit memory, several memories, typed references, extended constant
// expressions. An unknown instruction could not be metered.
//
// Indices are validated first, since a reference to the future counter would otherwise become valid. Overlong SIMD
// opcodes are refused, because wazero decodes them differently. The tests run the WebAssembly 1.0 and 2.0 specification
// suites on metered modules.
//
// The package imports only the standard library, and does not depend on a runtime. Package wasm calls it.
package fuel
