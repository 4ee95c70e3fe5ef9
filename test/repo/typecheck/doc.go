// Command typecheck type-checks the packages below the current folder, with their tests, for other platforms:
//
//	typecheck windows/amd64 linux/386
//
// It finds what breaks most cross builds (missing system calls, wrong build tags, constants that overflow int) in
// seconds, because it generates no code and skips the function bodies of dependencies. It does not assemble or link;
// ".ci/run long-cross" does.
package main
