package monitor

import "time"

// Pluginz lists the plugins, and the statistics of the authenticators.
type Pluginz struct {
	envelope
	Plugins        []Plugin        `json:"plugins"`
	Authenticators []Authenticator `json:"authenticators"`
	// Mismatches are the plugins that differ between the servers of the cluster.
	Mismatches []PluginMismatch `json:"mismatches,omitempty"`
}

// Plugin is the status of a driver that is loaded from an artefact.
type Plugin struct {
	Name     string  `json:"name"` // contract and configured name
	Driver   string  `json:"driver"`
	Version  string  `json:"version,omitempty"`
	Runtime  string  `json:"runtime"`
	Location string  `json:"location"`
	SHA256   string  `json:"sha256,omitempty"`
	Optional bool    `json:"optional,omitempty"` // the server runs without it if necessary
	Grants   []Grant `json:"grants,omitempty"`

	State     string    `json:"state"` // starting, running, failing, restarting or stopped
	Since     time.Time `json:"since"`
	Reason    string    `json:"reason,omitempty"` // why it is not running
	PID       int       `json:"pid,omitempty"`
	Instances int       `json:"instances"`
	Restarts  uint64    `json:"restarts"`
	Memory    uint64    `json:"memory,omitempty"` // bytes
	// Figures are the plugin's custom counters. A script can also count down.
	Figures map[string]int64 `json:"figures,omitempty"`
}

// Grant is a capability of a plugin.
type Grant struct {
	Name string `json:"name"`
	// Enforced is false if no sandbox enforces the grant.
	Enforced bool `json:"enforced"`
}

// pluginRunning is the state of a plugin that responds.
const pluginRunning = "running"

// pluginFailing is the state of a running plugin whose last call failed.
const pluginFailing = "failing"

// Authenticator holds the statistics of one entry of the authenticator chain.
type Authenticator struct {
	Name     string `json:"name"`
	Driver   string `json:"driver"`
	Asked    uint64 `json:"asked"`
	Accepted uint64 `json:"accepted"`
	Rejected uint64 `json:"rejected"`
	Failures uint64 `json:"failures"` // attempts without a verdict
	// CallTime is the average duration of a call.
	CallTime time.Duration `json:"call_time"`
	// Failing is set while its backend gives no verdicts.
	Failing bool `json:"failing,omitempty"`
}

// Pluginz returns the document about plugins.
func (m *Monitor) Pluginz() *Pluginz {
	z := &Pluginz{envelope: m.envelope(), Plugins: m.source.plugins(), Authenticators: m.source.authenticators()}
	z.Mismatches = m.source.pluginMismatches(z.Plugins)
	return z
}

func answerPluginz(m *Monitor, _ *query) (any, error) { return m.Pluginz(), nil }

// plugins returns the open plugins.
func (s *Source) plugins() []Plugin {
	if s.Plugins == nil {
		return []Plugin{}
	}
	return s.Plugins()
}

// authenticators returns the entries of the chain.
func (s *Source) authenticators() []Authenticator {
	if s.Authenticators == nil {
		return []Authenticator{}
	}
	return s.Authenticators()
}

// pluginMetrics are the metrics of a plugin.
var pluginMetrics = []metric[*Plugin]{
	{"running", "1 if the plugin is responding, 0 otherwise.", gauge, func(p *Plugin) float64 {
		return boolValue(p.State == pluginRunning || p.State == pluginFailing) // one message can make a call fail
	}},
	{"instances", "Processes, or instances of a module.", gauge, func(p *Plugin) float64 {
		return float64(p.Instances)
	}},
	{"restarts", "Restarts after a failure.", counter, func(p *Plugin) float64 { return float64(p.Restarts) }},
	{"memory_bytes", "Memory used by the plugin, if known.", gauge, func(p *Plugin) float64 {
		return float64(p.Memory)
	}},
}

// authenticatorMetrics are the metrics of an authenticator.
var authenticatorMetrics = []metric[*Authenticator]{
	{"asked", "Login attempts sent to the authenticator.", counter, func(a *Authenticator) float64 {
		return float64(a.Asked)
	}},
	{"accepted", "Login attempts accepted.", counter, func(a *Authenticator) float64 { return float64(a.Accepted) }},
	{"rejected", "Login attempts rejected.", counter, func(a *Authenticator) float64 { return float64(a.Rejected) }},
	{"failures", "Login attempts that ended in an error or timeout.", counter, func(a *Authenticator) float64 {
		return float64(a.Failures)
	}},
	{"call_seconds", "Average call duration in seconds.", gauge, func(a *Authenticator) float64 {
		return a.CallTime.Seconds()
	}},
}
