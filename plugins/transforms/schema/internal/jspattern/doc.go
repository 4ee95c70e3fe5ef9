// Package jspattern matches JavaScript's regular expressions, as with the flag u, at a bounded cost.
//
// A pattern is translated to RE2 where that gives the same verdict, which takes linear time. That includes look-aheads
// right after a leading ^, which become patterns of their own. Other look-around and back-references need the
// backtracking engine regexp2, whose work can be bounded only by time and stack size.
//
// Two kinds of syntax that the flag u forbids are accepted: needless escapes and lone brackets, as in browsers, and
// RE2's extensions such as (?i) and [[:alpha:]].
package jspattern
