// Package engine embeds the WASM module that runs JavaScript: QuickJS-ng, and the guest in the folder src. The script
// named build makes it from those sources and the crate rquickjs-sys. It contains the texts in the folder licenses.
//
// The module is opened with three texts, each ended by a NUL: the prelude (the JavaScript files), its options as JSON,
// and the script as an ES module. A failure is the error's text, a NUL and QuickJS's stack; a backtrace is only the
// stack. For an authenticator, the prelude includes login.js, and the host must reset the memory after each call.
//
// # Design
//
//   - What runs for every message is in C: the message object, JSON and the result. Headers, ctx and the globals are
//     in the prelude, which can change without a rebuild.
//   - The module has its own JSON reader and writer for plain data, because QuickJS's took most of the time of a
//     typical script. A test compares them with QuickJS's, which also handle every unusual value and every error.
//   - Both use QuickJS's private structures, through the folder quickjs. The reader makes an object in one step from
//     the shape that its names had before, and so does {...object}. The writer reads shapes and arrays in place, which
//     is safe because no JavaScript runs meanwhile. The caches of names and shapes have fixed sizes.
//   - The whole payload is parsed at once. To leave parts unparsed, every access to a property in QuickJS would have to
//     know of them, and the writer would still have to normalize their spaces, escapes and repeated names.
//   - A number from JSON carries its text in the value itself (quickjs.patch and src/literal.c). An object or a BigInt
//     would break typeof and arithmetic, and a table from doubles to texts could not tell neighbouring IDs apart.
//   - The module imports the functions of all grants. The prelude is the only code that can call them, and checks the
//     grants first. The host checks state, key-value look-ups, counters and requests again.
//
// # Profiling
//
// Link the module with --strip-debug in place of --strip-all, so that it keeps its names. Build the program with
// wazero's tag perfmap, and run it under perf with an empty cache folder.
package engine
