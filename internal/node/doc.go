// Package node assembles one server from the broker, the plugins and a configuration. Package server wraps it for
// embedding, and cmd/daemon adds flags, signals and other process matters. It imports no storage driver and no plugin
// runtime, so a program links only those that it lists.
//
// A [Node] is an ordered list of [Component] values (component.go). That list alone determines what starts, reloads
// and stops in which order, which features a configuration may use, and what monitoring reports. To add a protocol,
// write a function that returns its Component and add it to the list.
package node
