// Package earlysignal keeps a SIGUSR2 that arrives while the program's packages are being initialised. Until a program
// subscribes to that signal, Go's runtime discards it, so a server would miss the request for lame duck mode.
//
// Go initialises packages in the order of their paths, as far as their imports allow. This package must therefore
// import nothing but os/signal and what that needs.
package earlysignal
