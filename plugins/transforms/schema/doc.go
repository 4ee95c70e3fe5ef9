// Package schema is the transform driver "schema": it rejects messages whose payload does not match a JSON Schema or a
// Protobuf message type. See docs/guides/transforms/schemas.md.
//
// A schema comes from a file or stands in the settings. Only the setting "file" makes the driver read the disk, and
// nothing makes it use the network. [Driver.Inline] converts the first form into the second, for deployments.
//
// The build tag slim leaves the validators out, and makes every schema a configuration error.
//
// Patterns run on RE2 wherever it gives JavaScript's verdict, because backtracking can be bounded only by time.
package schema
