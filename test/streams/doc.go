// Package streams tests streams as clients see them: part 05 of the checklists.
package streams
