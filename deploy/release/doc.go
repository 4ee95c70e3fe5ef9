// Command release builds the files of a release: archives for Linux, macOS and Windows, deb and rpm packages, and
// their checksums. Run it in the top folder of the repository:
//
//	go run ./deploy/release
//	go run ./deploy/release -version 1.2.3 -platforms linux/amd64 -formats deb
//
// The same source, version and Go toolchain give the same bytes, whatever the folder, time, user and umask.
// docs/reference/builds.md and docs/guides/daemon/install.md describe the files.
//
// The command is a small program around nfpm, so it needs only Go and git. nfpm has its own module file, which keeps
// its many dependencies out of the server's.
package main
