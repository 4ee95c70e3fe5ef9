// Package homedir expands the "~" with which a path begins.
package homedir
