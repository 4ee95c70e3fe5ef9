package api

import (
	"time"

	"github.com/trellismq/trellis/internal/base/signature"
	"github.com/trellismq/trellis/plugins/host/observe"
)

// Request names a transform. A list request ignores Name.
type Request struct {
	Name string `json:"name,omitempty"`
	// Owner lets a user of the system account act on a tenant's transforms. The default is the requester's account.
	Owner string `json:"owner,omitempty"`
	// To is the version that a rollback returns to. The default is the last one that differs from the current one,
	// except in the first request after an automatic rollback, which changes nothing.
	To uint64 `json:"to,omitempty"`
	// All makes a removal, which then has no Name, stop all transforms of Owner and delete their histories. Only the
	// system account may ask for it.
	All bool `json:"all,omitempty"`
}

// DeployRequest deploys a new version of a transform.
type DeployRequest struct {
	Name string `json:"name"`
	// Owner is as in [Request].
	Owner string `json:"owner,omitempty"`
	// Kind may be empty in an upgrade, which then keeps the module or driver and changes only options.
	Kind   Kind   `json:"kind,omitempty"`
	Driver string `json:"driver,omitempty"`
	// Digest is that of the uploaded module or script.
	Digest string `json:"digest,omitempty"`
	Source string `json:"source,omitempty"`
	// Signatures are the module's cosign signatures.
	Signatures []signature.Signature `json:"signatures,omitempty"`
	// Options replace those of the current version, and the others are kept. The members of limits and grants are
	// replaced one by one. A null removes an option or a member.
	Options Options `json:"options,omitempty"`
	// Project has the options in the file of the module's project. Those that have changed there since the current
	// version's deployment apply too, unless Options name them.
	Project Options `json:"project,omitzero"`
	// Unexpanded is Project with a fixed text for each environment variable, whose new value is no edit of the file.
	// Without it, every new value in Project is an edit.
	Unexpanded Options `json:"unexpanded,omitempty"`
	// Shadow is how long the new version runs beside the old one first; 0 for not at all.
	Shadow time.Duration `json:"shadow,omitempty"`
	// MaxFailures is the share of shadowed messages, from 0 to 1, on which the new version may fail.
	MaxFailures float64 `json:"max_failures,omitempty"`
}

// Result describes a change.
type Result struct {
	Name  string `json:"name"`
	Owner string `json:"owner,omitempty"`
	// Current and Previous are the versions after and before the change. Either may be nil.
	Current  *Version `json:"current,omitempty"`
	Previous *Version `json:"previous,omitempty"`
	// Unchanged is set if the current version stays: a deployment was identical to it, or the servers had already
	// rolled back to it by themselves.
	Unchanged bool `json:"unchanged,omitempty"`
	// Restored is set beside Unchanged if the current version could not be loaded before this deployment.
	Restored bool `json:"restored,omitempty"`
	// DryRun is set if nothing was deployed. Current is then the version that would run, and Servers could open it.
	DryRun bool `json:"dry_run,omitempty"`
	// Project says what has become of the request's project options.
	Project *ProjectResult `json:"project,omitempty"`
	// Servers have applied the change. Offline ones apply it when they return, before they accept clients.
	Servers []string `json:"servers,omitempty"`
	Offline []string `json:"offline,omitempty"`
	// Warnings say what the current version cannot do on the server that answers.
	Warnings []string `json:"warnings,omitempty"`
	// Namesakes are the tenants with a transform of the same name, if the operator's has changed.
	Namesakes []string `json:"namesakes,omitempty"`
	// Shadow is the report of all servers, if a shadow run was requested.
	Shadow *observe.ShadowReport `json:"shadow,omitempty"`
}

// ProjectResult lists settings of a project's file, such as subjects or grants.log.
type ProjectResult struct {
	// Applied have changed in the file.
	Applied []string `json:"applied,omitempty"`
	// Differing keep their running value, although the file has another.
	Differing []string `json:"differing,omitempty"`
}

// Response is the reply to any request.
type Response struct {
	// Pending says what the server is doing. Another response follows.
	Pending string `json:"pending,omitempty"`
	Error   *Error `json:"error,omitempty"`
	// Result answers a change. It may accompany an error, for example with the report of a failed shadow run.
	Result *Result `json:"result,omitempty"`
	// Removed answers a removal with All. Beside an error, it has the transforms that were removed before that.
	Removed []Result `json:"removed,omitempty"`
	// Deployments answer a list request, without their histories, or a history request.
	Deployments []Deployment `json:"deployments,omitempty"`
}

// MaxNamesakes limits the tenants that a result or an error names.
const MaxNamesakes = 100

// MaxSignatureBytes limits the signatures of one request, as JSON.
const MaxSignatureBytes = 64 << 10

// OnlySigned begins the refusal of a module without a trusted signature.
const OnlySigned = "only signed modules can be deployed"

// Code classifies an [Error].
type Code string

// The codes. Only after Incomplete and Unknown may anything have changed.
const (
	Invalid      Code = "invalid"       // the request, the options or the module
	Forbidden    Code = "forbidden"     // by the deployments block
	NotFound     Code = "not_found"     // the transform or the version
	Conflict     Code = "conflict"      // with another change in progress
	Unavailable  Code = "unavailable"   // the cluster cannot take a change now
	ShadowFailed Code = "shadow_failed" // more failures than MaxFailures
	Incomplete   Code = "incomplete"    // the change is committed, but a server has not confirmed it
	Unknown      Code = "unknown"       // the change may or may not be committed
)

// Error is a failed request.
type Error struct {
	Code Code `json:"code"`
	// Server is the one that caused the error, if it was not the request itself.
	Server      string `json:"server,omitempty"`
	Description string `json:"description"`
	// Namesakes are the tenants with a transform of the name that the operator lacks.
	Namesakes []string `json:"namesakes,omitempty"`
}

func (e *Error) Error() string {
	if e.Server == "" {
		return e.Description
	}
	return "server " + e.Server + ": " + e.Description
}
