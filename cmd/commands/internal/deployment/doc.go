// Package deployment is the commands for deployed transforms: plugin deploy, history, rollback, remove and push.
//
// Everything that reads a file or a registry happens here, because a server does neither for a deployment: a script is
// bundled, the files of a schema are inlined, and a module is pulled with its signatures.
//
// The flags for a transform's options are derived from the option tables, so a new option gets one. Their values are
// only converted to JSON. The server validates them, so that its rules apply and not those of the command's version.
package deployment
