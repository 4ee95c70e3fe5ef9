// Package printable keeps the text of users, peers and plugins from breaking a line or controlling a terminal.
package printable
