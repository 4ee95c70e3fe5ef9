// Package slips checks that one mistake in a protected configuration, or in a backend's answer, lets no one in.
//
// Each slip in slips_test.go is made at each place of each file in files_test.go, in both syntaxes. The server must
// refuse the result, or else keep strangers out of every port, and denied subjects from the restricted user. That holds
// at a start and at a reload. answers_test.go does the same to what a web service, a database and a script return.
//
// edits_test.go pastes the edit that each refusal prints, and lists harmless files that must still start.
package slips
