// Package pluginsettings checks, while a configuration is planned, that a driver's settings can be sent to its plugin.
package pluginsettings
