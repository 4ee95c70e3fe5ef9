// Package checkpoint stores the state that replaces the journal up to a position, in two copies.
//
// A checkpoint is written and synced to one file, and then to the other. So at any power loss one copy is intact, and
// the journal still holds everything after the older one. If a copy is damaged later, the other one is used.
package checkpoint
