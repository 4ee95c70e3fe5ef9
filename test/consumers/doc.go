// Package consumers tests consumers as clients see them, through the program: part 06 of the checklists. What one stream shows is tested
// beside its code, in plugins/jetstream.
package consumers
