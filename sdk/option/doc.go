// Package option describes configuration options: their names, types, documentation and reload behaviour.
//
// The same description serves the broker's own configuration (core/config) and the settings of every driver, in any
// runtime. Validation, defaults, command-line flags, generated reference pages and completion all come from one table.
//
// The package has two parts. Every configuration syntax is parsed into a tree with source positions ([Value], [Field],
// [Position]). A [Table], with one [Option] per row, validates such a tree. A driver reads the result as [Settings], by
// name or through typed handles ([Of]). The broker binds options to the fields of its own structs with a [Schema]. All
// errors and warnings are collected in a [Report], with their positions.
//
// The package defines no configuration syntax and no options, and imports only the standard library.
package option
