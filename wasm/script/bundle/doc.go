// Package bundle reads the file into which package bundler turns a script, and maps positions in it to the sources.
//
// A bundle is an ES module in ASCII. Its first line names the format and its version, and its last line is an inline
// source map without the sources' text. File names are relative to the folder of the script, so the same sources give
// the same bundle on every machine.
package bundle
