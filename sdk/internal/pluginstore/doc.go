// Package pluginstore is the plugin's side of the optional parts of the storage contract. Processes and WASM modules
// share it, so that a driver has the same safeguards in both.
package pluginstore
