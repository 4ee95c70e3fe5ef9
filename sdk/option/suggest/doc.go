// Package suggest finds the name that a misspelt word stands for. Errors about options, flags, commands and drivers
// use it.
//
// A wrong suggestion misleads more than none, so a name must be close: one edit away, two for a long word, or the
// word's completion. An edit adds, removes or replaces a letter, or swaps two neighbours. Letter case and the choice
// between "-" and "_" do not count.
package suggest
