// Package wasm runs drivers that are WebAssembly modules.
//
// [Runtime] makes a plugin of a module: drivers of the contracts, like those that are
// compiled in. It owns what a guest may use (memory, fuel, time, and what the
// configuration grants), the instances of a module, and what becomes of a batch when
// one of them fails. What crosses the border is sdk/proto/frame, and how a guest is
// called docs/plugins/abi.md.
//
// A guest runs compiled, on the goroutine that asks it, and nothing can interrupt it
// but the fuel counter that wasm/fuel adds to its code. It sees nothing of the machine:
// a module that imports what is not granted is not loaded. An instance that trapped,
// ran out of fuel or answered nonsense is thrown away.
//
// [Interpreter] runs scripts in the same sandbox, in a module that is part of the program.
//
// cmd hands the Runtime to plugins/host, which asks for it by an interface of its own.
//
// # Design
//
//   - In a frame, each item carries its own lengths; an offset table would force a writer to know its output size in
//     advance. Other calls use numbered fields, which C reads in ten lines and old guests can skip. Reserved bytes must
//     be zero, or plugins would leave garbage in them.
//   - Go guests need a clock and randomness to start, so without a grant they get the time of the call and real
//     random bytes. With a fixed seed, IDs would repeat, and streams would drop their messages as duplicates.
//   - File paths are checked against an os.Root, because wazero's file systems follow links out of a folder.
//   - A budget is also the longest GC pause, hence about a millisecond per call. Guests with imports get theirs in
//     slices, and yield in between. Slices make tight loops up to 50 % slower, so pure guests use them only for large
//     messages. A stateful guest has one kind of instance, and so uses them for all.
//   - A compilation cannot be interrupted, and some of the compiler's costs are products, such as variables times
//     branches. A limit for each factor would refuse real modules or pass their product, so one estimate bounds them
//     all. A tenant pays for programs and instances through the budget.Payer in the context of Load and Open.
//   - After a trap, the batch is retried message by message, so a bad message costs two instances instead of one per
//     bisection step.
package wasm
