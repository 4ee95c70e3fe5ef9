// Package pluginsettings checks, while a configuration is planned, that a driver's settings can be sent to its plugin.
// It also marks the settings that the plugin need not check, and the reloads that do not read their files again.
package pluginsettings
