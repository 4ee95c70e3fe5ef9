// Package statelock keeps a second server or command out of a state directory.
//
// A process that uses the directory locks a file in it. Another then fails at once, since a server does not end soon.
// An examination does end soon, and may run at any time, so it must not make a starting server fail. It therefore also
// locks the directory itself, and the others wait for that lock before they try the file.
package statelock
