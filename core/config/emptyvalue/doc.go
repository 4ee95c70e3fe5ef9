// Package emptyvalue finds the options of a configuration that protect nothing because they are empty. A pipeline or a
// compose file passes a missing secret on as an empty variable.
//
// It goes by the names of options, because the tables of drivers, modules and plugins are not known while a file is
// read. Whether a port is left without a login depends on other options too, so package config decides that.
package emptyvalue
