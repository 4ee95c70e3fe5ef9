// Command drivers is a process plugin that serves the built-in driver which its first argument names.
package main
