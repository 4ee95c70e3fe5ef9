// Command plugin runs the webhook driver as a process plugin.
package main
