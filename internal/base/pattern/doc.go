// Package pattern compiles regular expressions that untrusted users write, and bounds the cost of matching them.
//
// Package regexp matches in time proportional to the length of the text times the size of the compiled program. A short
// pattern with counted repetitions has a large program, so its size is limited before it is compiled.
//
// Two features of package regexp multiply memory, and are avoided without changing what a pattern matches. A one-pass
// program has a copy of its classes in every instruction, so ^\pL{1,400}$ would take 7 MB. And the matcher keeps the
// positions of all capturing groups in each thread, in a pool that all patterns share.
package pattern
