// Package line is a Trellis module that adds a text protocol, which a person can type into nc.
//
// Lines end with LF or CRLF. A client sends:
//
//	login USER PASSWORD
//	pub SUBJECT TEXT
//	sub SUBJECT
//	unsub SUBJECT
//
// The server answers each with "ok" or "error CODE TEXT", and delivers "msg SUBJECT TEXT". In both directions a line
// feed is written as \n, a carriage return as \r, and a backslash as \\.
package line
