//go:build slim

package buildinfo

// Slim reports whether the program was built with the tag slim.
const Slim = true
