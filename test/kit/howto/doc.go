// Package howto gives tests the files and commands of the scenarios in examples/scenarios, so that a wrong page fails
// a test.
//
// A scenario is a section headed "## N. Title". A fenced block marked "console" holds commands, each followed by
// lines of its output. A block marked with a language and a name, such as "nats seed.conf", is a file. If the section
// links to a section of another page, tests can use that one's blocks too.
//
// A test selects a command by a part of its text. Only ports and paths are replaced. A port is a number from 4000 to
// 9999 after a space, colon, equals sign or opening parenthesis.
package howto
