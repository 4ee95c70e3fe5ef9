// Package options checks that every option has an effect. It has tests only.
//
// It type-checks the program, and follows the value of each option through the variables, fields, parameters and
// results that it is copied to. Any other use outside monitoring counts as an effect. So the check finds a value that
// is only passed on and reported, but does not prove that a value is applied correctly.
package options
