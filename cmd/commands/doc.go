// Package commands is the whole of the program trellis: the daemon, and the
// commands beside it.
//
// [Main] decides by the name that the program was started with and by its first
// argument. A word is a command; flags, or nothing, are the daemon's. A link named
// mkpasswd, nk, nats-top or nats-account-server acts as the program of that name, a
// link named nats-server is the daemon and nothing else. A first argument that is one of these
// names does the same as such a link.
//
// The package owns the tree of commands, how mistakes in their use are told and
// the exit codes: 0, 1 for what failed, 2 for a wrong use, 130 for what was
// interrupted; `store move` adds 3. Each family of commands
// is a package below it, whose Command function returns its part of the tree; the
// library is github.com/urfave/cli.
//
// With that library, flags take one dash or two, like those of the tools that the commands replace; cobra reads -sort
// as four flags.
package commands
