// Package plugin holds the subcommands of "trellis plugin".
package plugin
