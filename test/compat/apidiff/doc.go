// Command apidiff fails when the exported Go API is incompatible with that of the last release.
//
// It applies the rules of golang.org/x/exp/apidiff to the packages that other modules can import, except those below
// test/, examples/ and bench/. The released API is read from released.zip, so no git history is needed. From the top
// of the repository:
//
//	go run -C test/compat/apidiff .           compare the working tree with the release
//	go run -C test/compat/apidiff . -write    replace released.zip with the API of the working tree, for a new release
//
// released.zip holds the API of commit af61cc94.
package main
