// Package emptyvalue finds the options of a configuration that protect nothing because they are empty. A pipeline or a
// compose file passes a missing secret on as an empty variable.
//
// It goes by the names of options, because the tables of drivers, modules and plugins are not known while a file is
// read. What nats-server accepts is a warning, so that its files keep working. The rest is an error.
package emptyvalue
