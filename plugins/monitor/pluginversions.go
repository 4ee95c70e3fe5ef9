package monitor

import (
	"maps"
	"slices"
)

// PluginVersion identifies the build of a plugin that a server runs.
type PluginVersion struct {
	Name    string `json:"name"`
	Version string `json:"version,omitempty"`
	// SHA256 is left out for a process that states its version, because its executable differs between platforms.
	SHA256 string `json:"sha256,omitempty"`
}

// ServerPlugins are the plugins of one server.
type ServerPlugins struct {
	Server  string
	Plugins []PluginVersion
}

// PluginMismatch is a plugin that is not the same on all servers of the cluster.
type PluginMismatch struct {
	Name    string          `json:"name"`
	Servers []ServerVersion `json:"servers"`
}

// ServerVersion is one server's version of a plugin.
type ServerVersion struct {
	Server  string `json:"server"`
	Version string `json:"version,omitempty"`
	SHA256  string `json:"sha256,omitempty"`
	Missing bool   `json:"missing,omitempty"`
}

func pluginVersions(plugins []Plugin) (versions []PluginVersion) {
	for _, p := range plugins {
		v := PluginVersion{Name: p.Name, Version: p.Version}
		if p.Runtime == "wasm" || p.Version == "" {
			v.SHA256 = p.SHA256
		}
		versions = append(versions, v)
	}
	return versions
}

// pluginMismatches compares the given plugins of this server with those of the others.
func (s *Source) pluginMismatches(own []Plugin) []PluginMismatch {
	if s.PeerPlugins == nil {
		return nil
	}
	return comparePlugins(append([]ServerPlugins{{s.Broker.Name(), pluginVersions(own)}}, s.PeerPlugins()...))
}

// comparePlugins returns the plugins that differ, ordered by name.
func comparePlugins(servers []ServerPlugins) (mismatches []PluginMismatch) {
	names := make(map[string]bool)
	for _, s := range servers {
		for _, p := range s.Plugins {
			names[p.Name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		m, builds := PluginMismatch{Name: name}, make(map[ServerVersion]bool)
		for _, s := range servers {
			v := ServerVersion{Missing: true}
			if i := slices.IndexFunc(s.Plugins, func(p PluginVersion) bool { return p.Name == name }); i >= 0 {
				v = ServerVersion{Version: s.Plugins[i].Version, SHA256: s.Plugins[i].SHA256}
			}
			builds[v] = true
			v.Server = s.Server
			m.Servers = append(m.Servers, v)
		}
		if len(builds) > 1 {
			mismatches = append(mismatches, m)
		}
	}
	return mismatches
}

var mismatchMetrics = []metric[PluginMismatch]{
	{"version_mismatch", "1 for a plugin that differs between the servers of the cluster.", gauge,
		func(PluginMismatch) float64 { return 1 }},
}
