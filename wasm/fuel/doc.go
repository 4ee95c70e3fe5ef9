// Package fuel adds a fuel counter to WebAssembly modules, so that a guest which
// loops or recurses without end is stopped by a trap after work that the host has
// chosen, at the same instruction on every machine.
//
// [Meter] rewrites a module once, when it is loaded. It appends one mutable i64
// global, exports it under the name [Global], and splices a few instructions into
// every function: what a straight-line segment costs is subtracted when the
// segment is entered, and wherever execution may repeat (function entries and the
// heads of loops that are jumped back to) a counter below zero traps with
// unreachable. Instructions whose work grows with an operand (bulk memory and
// table operations, memory.grow) pay for it, and are checked, before they run.
// Nothing that exists changes its index and no import is added; custom sections
// stay, except those that hold positions in the code (DWARF, source maps).
//
// Guests in Go get shorter ways as well: where one block of a function jumps to another
// through a table, the pass has it jump there directly if it can. What is left
// out on the way costs nothing. And where a few zeros are written by memory.fill,
// stores do that, for the same price. A ref.func becomes the read of a global that is appended for it.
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
// # What work costs
//
// One unit is about the work of one simple instruction. The table is a contract:
// budgets are written down in configurations, so a change of it that makes any
// guest dearer raises [Version].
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
// # What is understood
//
// WebAssembly 2.0: multiple values, reference types, bulk memory, sign extension,
// saturating conversions, SIMD, mutable globals. Everything else is refused with
// an [Error] that names the function and the offset: tail calls, exceptions,
// threads and shared memory, relaxed SIMD, 64-bit memory, several memories, typed
// references, extended constant expressions. What the decoder does not know it
// could not meter.
//
// Indices are validated first, since a reference to the future counter would otherwise become valid. Overlong SIMD
// opcodes are refused, because wazero decodes them differently. The tests run the WebAssembly 1.0 and 2.0 specification
// suites on metered modules.
//
// The package imports the standard library only and knows no runtime. Its caller
// is the WASM runtime (the package above).
package fuel
