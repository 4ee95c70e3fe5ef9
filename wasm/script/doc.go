// Package script is the runtime of transforms and authenticators in JavaScript and TypeScript
// (docs/guides/transforms/scripts.md, docs/plugins/auth.md).
//
// It has package bundle turn a script into one file, and package wasm run that with the interpreter of package engine.
// The limits and grants are those of a WASM module. This package describes the driver, and maps the interpreter's
// stacks to source files. With the build tag slim, the runtime only reports that it is left out.
//
// # Design
//
//   - A bundle is JavaScript, not a module that contains the engine. It is small, all scripts share one compiled
//     engine, and upgrading a server upgrades the engine of deployed scripts.
//   - The top level of a script runs once, and instances are copies of the result. So an instance for another account,
//     or after a trap, costs no parsing, however many libraries the script imports. The exception is a top level that
//     draws random numbers, which copies would share.
//   - A script's global variables outlive a call, so each account has its own instances.
//   - An authenticator's instance gets the memory of the top level back after each call. That costs far less than a new
//     instance, and no mistake in a script or a library can carry one user's data into the next login.
//   - A publisher sees the file and line of an exception but not its text, which may quote data of other messages.
//   - A number from JSON carries its text, through a patch of QuickJS. A BigInt or a wrapper would break arithmetic,
//     and a table from floats to texts could not tell neighbouring IDs apart.
//   - Invalid UTF-8 fails when it is written, not when it is read. A script that passes on what it cannot parse would
//     otherwise let a message with one Latin-1 byte through unmasked.
//   - A script's bytecode decides whether it is a guard for markers. A call that stops at the missing payload does not
//     show which checks would have followed.
package script
