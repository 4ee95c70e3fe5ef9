package api

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"time"
)

// Kind says what runs a deployed transform.
type Kind string

// The kinds. Each is also the option that selects it in a configured transform.
const (
	WASM   Kind = "wasm"
	Script Kind = "script" // bundled JavaScript
	Driver Kind = "driver" // compiled into the server
)

// Options are those of a configured transform, by their names in the configuration file: on, subjects, config, limits,
// grants and so on. They include neither the name nor the place (wasm, script, driver, process, address).
type Options map[string]json.RawMessage

// Action is a kind of change.
type Action string

// The actions.
const (
	Deploy       Action = "deploy"
	Rollback     Action = "rollback"
	AutoRollback Action = "auto_rollback"
	Remove       Action = "remove"
	// Failing is only in events: a fresh version fails, and is not rolled back.
	Failing Action = "failing"
)

// Version is a module or a driver with its options. It is immutable.
type Version struct {
	// Number counts the versions of one transform from 1. A rollback returns to an earlier number.
	Number uint64 `json:"version"`
	// Replaces is the version that ran when this one was deployed, or 0.
	Replaces uint64 `json:"replaces,omitempty"`
	Kind     Kind   `json:"kind"`
	Driver   string `json:"driver,omitempty"`
	// Digest and Size describe the module or script.
	Digest string `json:"digest,omitempty"`
	Size   int64  `json:"size,omitempty"`
	// Source is the file name or reference that the user gave. It is only shown.
	Source string `json:"source,omitempty"`
	// ModuleVersion is the version in the module's manifest.
	ModuleVersion string  `json:"module_version,omitempty"`
	Options       Options `json:"options"`
	// InheritedSecrets names the settings, at any depth, whose values were given to an earlier module as secrets.
	InheritedSecrets []string `json:"inherited_secrets,omitempty"`
	// Signed is set if the server verified a signature.
	Signed bool `json:"signed,omitempty"`
	// Project is set if this version or an earlier one was deployed from a project's folder.
	Project *Project `json:"project,omitempty"`
}

// Project records the file of a project at its latest deployment.
type Project struct {
	// Digests are those of the file's settings. Responses leave them out, since a setting may be a secret.
	Digests map[string]string `json:"digests,omitempty"`
}

// Change is one entry in the history of a transform.
type Change struct {
	Action Action    `json:"action"`
	Time   time.Time `json:"time"`
	// User and Account made the change. Both are empty for an automatic rollback.
	User    string `json:"user,omitempty"`
	Account string `json:"account,omitempty"`
	// Server carried it out.
	Server string `json:"server"`
	// Reason explains an automatic rollback, or why there is none.
	Reason string `json:"reason,omitempty"`
	// Version runs after the change. It is nil if none does.
	Version *Version `json:"deployed,omitempty"`
}

// Deployment is a deployed transform.
type Deployment struct {
	Name string `json:"name"`
	// Owner is the tenant's account, or empty for the system account.
	Owner string `json:"owner,omitempty"`
	// Current is nil after a removal.
	Current *Version `json:"current,omitempty"`
	// History holds the latest changes, oldest first.
	History []Change `json:"history,omitempty"`
}

// Event is the audit event of a change, and the advisory of a failing version.
type Event struct {
	Type  string `json:"type"`
	ID    string `json:"id"`
	Name  string `json:"name"`
	Owner string `json:"owner,omitempty"`
	Change
	// Previous ran before the change.
	Previous *Version `json:"previous,omitempty"`
}

// DigestPrefix begins every digest.
const DigestPrefix = "sha256:"

// Digest returns the digest of a module.
func Digest(module []byte) string {
	sum := sha256.Sum256(module)
	return DigestPrefix + hex.EncodeToString(sum[:])
}

// Accounts returns the version's option accounts, which is a list or one name. It is empty if that is not set.
func (v *Version) Accounts() (names []string) {
	var name string
	written := v.Options["accounts"]
	if json.Unmarshal(written, &name) == nil && name != "" {
		return []string{name}
	}
	_ = json.Unmarshal(written, &names) // the deployment has checked it
	return names
}
