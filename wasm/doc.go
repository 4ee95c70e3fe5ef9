// Package wasm runs drivers that are WebAssembly modules.
//
// [Runtime] loads a module as a plugin, whose drivers implement the same contracts as compiled-in ones. It owns a
// guest's limits (memory, fuel and time) and grants, the instances of a module, and the handling of a batch when an
// instance fails. sdk/proto/frame defines the messages between host and guest, and sdk/guest/README.md the calling
// convention.
//
// A guest runs as machine code on the calling goroutine, and only the fuel counter that wasm/fuel adds can interrupt
// it. It has no access to the machine: a module that imports a function without its grant is not loaded. An instance
// that traps, runs out of fuel or returns an invalid result is discarded.
//
// [Interpreter] runs scripts in the same sandbox, in a module that is part of the program.
//
// A program passes the Runtime to plugins/host, which uses it through its own interface.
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
