// Package configuration tests options, logging, signals, reload and lame duck mode against the trellis binary, as
// listed in test/repo/checklist/spec/02-config-cli-daemon.md. Parsing of files and flags is tested in core/config.
package configuration
