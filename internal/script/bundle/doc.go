// Package bundle turns a JavaScript or TypeScript file and its imports into one self-contained file, and maps positions
// in that file back to the sources.
//
// A bundle is an ES module in ASCII. Its first line names the format and its version, and its last line is an inline
// source map without the sources' text. File names are relative to the folder of the script, so the same sources give
// the same bundle on every machine.
//
// [Build] reads the files that a script imports. A server must therefore call it only for scripts that its own
// configuration names, and accept from others only what [Parse] accepts.
//
// The build tag slim leaves out the bundler, esbuild, and [Build] then fails.
package bundle
