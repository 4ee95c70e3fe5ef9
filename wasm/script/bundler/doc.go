// Package bundler turns a JavaScript or TypeScript file and its imports into one self-contained file, a bundle.
//
// [Build] reads the files that a script imports. A server must therefore call it only for scripts that its own
// configuration names, and accept from others only what bundle.Parse accepts.
//
// The build tag slim leaves out the library, esbuild, and [Build] then fails.
package bundler
