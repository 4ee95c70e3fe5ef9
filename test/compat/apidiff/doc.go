// Command apidiff fails when the exported Go API is incompatible with that of the last release.
//
// It applies the rules of golang.org/x/exp/apidiff to the packages that docs/guides/daemon/embedding.md lists, and
// calls the types of all other packages internal. The released API is read from released.zip, so no git history is
// needed. It also fails if:
//
//   - an alias of an internal type loses or changes a member, or an internal type in one of its fields does;
//   - a name that was not released mentions an internal type;
//   - exports.txt does not list exactly the exported names. So every new one shows in a diff.
//
// The constant broker.NATSVersion may get a new value. A released name that the manual and the examples do not show
// may change or go if dropped.txt lists it.
//
// From the top of the repository:
//
//	go run -C test/compat/apidiff .           compare the working tree with the release
//	go run -C test/compat/apidiff . -list     update exports.txt
//	go run -C test/compat/apidiff . -write    also replace released.zip and empty dropped.txt, for a new release
//
// released.zip holds the API of release 0.12, with the standard types of Go 1.27. If a later Go turns one of those into
// an alias, record the release again: run -write with -module on a checkout of it, and -exports on a scratch file.
package main
