// Package configuration holds the commands for configuration files. check reports errors, show prints the effective
// options and their sources, convert translates to the other syntax, reload has a running server read its file again,
// and docs explains options.
//
// All of them use the option table of core/config, and none prints a secret.
//
// The command convert works on the source text, to keep comments, variables and includes. TOML forces an order that can
// change what a reference means, so the result is parsed again and compared by digest.
package configuration
