// Package pattern compiles regular expressions that untrusted users write, and bounds the cost of matching them.
//
// Package regexp matches in time proportional to the length of the text times the size of the compiled program. A short
// pattern with counted repetitions has a large program, so its size is limited before it is compiled.
package pattern
