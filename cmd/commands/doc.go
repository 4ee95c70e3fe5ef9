// Package commands is the program trellis: the daemon and its commands.
//
// [Main] dispatches on the program's name and first argument. A word selects a command; flags or no arguments start the
// daemon. A link named mkpasswd, nk, nats-top or nats-account-server acts as that program, and a link named nats-server
// runs only the daemon. One of these names as the first argument has the same effect as the link.
//
// The package owns the command tree, usage errors and the exit codes: 0 for success, 1 for a failure, 2 for a usage
// error and 130 for an interruption; `store move` adds 3. Each group of commands is a subpackage whose Command function
// returns its part of the tree. The library is github.com/urfave/cli.
//
// With that library, flags take one dash or two, like those of the tools that the commands replace; cobra reads -sort
// as four flags.
package commands
