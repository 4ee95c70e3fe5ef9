// Package snippet writes the settings that a message suggests, in the syntax of the reader's configuration file.
//
//	snippet.For(file).Format(snippet.Set("move_from", "main"))
//
// Code that does not know the file uses [TOML]: the NATS language also reads a setting that is written so.
package snippet
