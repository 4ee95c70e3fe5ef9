// Package top is the command that watches a server live, as nats-top does. It polls the monitoring endpoints varz and
// connz, and shows the result as an interactive screen or as plain text.
//
// A [source] polls the server, a [view] turns a snapshot into lines, a [panel] holds the state that keys change, and
// the screen draws.
package top
