// Command plugin runs the badge driver as a process plugin.
package main
