package deploy

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/panics"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/rollout"
)

const (
	maxShadow = 24 * time.Hour
	// maxSourceBytes and maxSignatureBytes limit what a record keeps of a request.
	maxSourceBytes, maxSignatureBytes = 1 << 10, api.MaxSignatureBytes
)

// request is one request in progress.
type request struct {
	*requester
	subject  string
	body     []byte
	module   []byte // the connection's upload, or nil
	progress func(status string)
}

// deploys reports whether the request brings a new version.
func (q *request) deploys() bool {
	return q.subject == api.DeploySubject || q.subject == api.DryRunSubject
}

func (s *Service) answer(ctx context.Context, q *request) (response api.Response, err error) {
	manager, err := s.Manager()
	if err != nil {
		return response, err
	}
	var named api.Request
	if err := json.Unmarshal(q.body, &named); err != nil && len(q.body) > 0 {
		return response, invalid("the request is not valid JSON: %v", err)
	}
	owner, err := s.ownerOf(q, named.Owner)
	if err == nil && q.system && owner != "" && !q.deploys() { // the policy judges a deployment
		err = s.checkOwner(ctx, manager, owner)
	}
	if err == nil && named.All {
		return removeAll(ctx, manager, q, owner, named.Name)
	}
	if err == nil && q.subject != api.ListSubject {
		err = checkName(named.Name)
	}
	if err != nil {
		return response, err
	}
	change := rollout.Request{Owner: owner, Name: named.Name, User: q.User, Account: q.Account, Progress: q.progress}
	switch q.subject {
	case api.DeploySubject, api.DryRunSubject:
		response.Result, err = s.deploy(ctx, manager, q, change)
	case api.RollbackSubject:
		response.Result, err = manager.Rollback(ctx, change, named.To)
	case api.RemoveSubject:
		response.Result, err = manager.Remove(ctx, change)
	case api.HistorySubject:
		response.Deployments, err = history(ctx, manager, owner, named.Name)
	case api.ListSubject:
		response.Deployments = list(ctx, manager, owner, q.system && named.Owner == "")
	default:
		err = invalid("unknown request %.100q", q.subject)
	}
	if err == nil && response.Result != nil && !response.Result.DryRun {
		changed := rollout.Record{Owner: owner, Name: named.Name}
		response.Result.Warnings = s.Warnings(changed.Key())
	}
	err = s.explain(err, named.Name)
	if q.system && named.Owner == "" {
		err = addNamesakes(manager, named.Name, response.Result, err)
	}
	return response, err
}

// removeAll answers a request that has the member all.
func removeAll(
	ctx context.Context, manager *rollout.Manager, q *request, owner, name string,
) (response api.Response, err error) {
	switch {
	case q.subject != api.RemoveSubject || name != "":
		return response, invalid("only a removal without a name can apply to all transforms")
	case !q.system: // the history shows the operator what a tenant has run
		return response, forbidden("only the system account can delete the history of transforms: " +
			"remove each by its name")
	case owner == "":
		return response, invalid("removing all transforms needs the account of a tenant as the owner: " +
			"remove those of the operator by their names")
	}
	change := rollout.Request{Owner: owner, User: q.User, Account: q.Account, Progress: q.progress}
	response.Removed, err = manager.EraseAll(ctx, change)
	if err == nil && len(response.Removed) == 0 && strings.Contains(owner, "*") {
		return response, errPattern(owner)
	}
	for i := range response.Removed {
		response.Removed[i].Previous = withoutConfig(response.Removed[i].Previous) // which may hold secrets
	}
	return response, err
}

// ownerOf returns the tenant whose transforms a request is about, or "" for the operator.
func (s *Service) ownerOf(q *request, named string) (string, error) {
	owner := cmp.Or(named, q.Account)
	switch {
	case !q.system && owner != q.Account:
		return "", forbidden("only the system account can manage the transforms of another account")
	case owner == s.Broker.SystemAccount():
		return "", nil
	}
	return owner, nil
}

// explain replaces the error for a name that is not deployed, if the configuration file has it.
func (s *Service) explain(err error, name string) error {
	failure, ok := err.(*api.Error)
	if ok && failure.Code == api.NotFound && failure.Server == "" && s.Policy().isConfigured(name) {
		return errConfigured(name)
	}
	return err
}

func history(ctx context.Context, manager *rollout.Manager, owner, name string) ([]api.Deployment, error) {
	manager.Refresh(ctx)
	for _, r := range manager.Records() {
		if r.Owner == owner && r.Name == name && !r.IsTombstone() {
			return []api.Deployment{{Name: name, Owner: owner, Current: r.Current(), History: r.History}}, nil
		}
	}
	return nil, rollout.NotFound(name)
}

func list(ctx context.Context, manager *rollout.Manager, owner string, everyOwner bool) (found []api.Deployment) {
	manager.Refresh(ctx)
	for _, r := range manager.Records() {
		if r.Current() != nil && (everyOwner || r.Owner == owner) {
			found = append(found, api.Deployment{Name: r.Name, Owner: r.Owner, Current: withoutConfig(r.Current())})
		}
	}
	return found
}

func (s *Service) deploy(
	ctx context.Context, manager *rollout.Manager, q *request, change rollout.Request,
) (*api.Result, error) {
	var d api.DeployRequest
	if err := json.Unmarshal(q.body, &d); err != nil {
		return nil, invalid("the request is not valid: %v", err)
	}
	if d.Kind != api.WASM && d.Kind != api.Script {
		q.module = nil
		d.Signatures = nil
	}
	if err := checkRequest(&d, q.module); err != nil {
		return nil, err
	}
	verified := len(s.Policy().keys) > 0
	var project *api.ProjectResult
	result, err := manager.Deploy(ctx, change, rollout.Deployment{
		Module: q.module, Signatures: d.Signatures, Shadow: d.Shadow, MaxFailures: d.MaxFailures,
		Visible: q.visibleSamples(), DryRun: q.subject == api.DryRunSubject,
		Version: func(current *api.Version) (_ *api.Version, err error) {
			defer panics.Recover(panics.Slog(s.Log), &err)
			completed := d
			completed.Options, project = applyProject(current, &d)
			v, err := nextVersion(current, &completed, int64(len(q.module)))
			if err != nil {
				return nil, err
			}
			v.Project = recordProject(current, &d)
			v.Signed = verified
			v.InheritedSecrets = s.inheritedSecrets(current, v, d.Options[configKey])
			_, err = configOf(&rollout.Candidate{Owner: change.Owner, Name: change.Name, Version: v})
			return v, err
		},
	})
	if result != nil {
		result.Project = project
	}
	return result, err
}

func checkRequest(d *api.DeployRequest, module []byte) error {
	signatures, _ := json.Marshal(d.Signatures) // they were decoded from JSON
	project, _ := json.Marshal(d.Project)
	switch {
	case d.Shadow < 0 || d.Shadow > maxShadow:
		return invalid("the shadow run must last from 0 to %v, got %v", maxShadow, d.Shadow)
	case d.MaxFailures < 0 || d.MaxFailures > 1:
		return invalid("the share of failures must be from 0 to 1, got %v", d.MaxFailures)
	case len(project) > maxOptionBytes || len(settingsOf(d.Project)) > maxProjectSettings:
		return invalid("the project's options have over %d bytes or %d settings", maxOptionBytes, maxProjectSettings)
	case len(d.Source) > maxSourceBytes:
		return invalid("the module's source has more than %d bytes", maxSourceBytes)
	case len(signatures) > maxSignatureBytes:
		return invalid("the module's signatures have more than %d bytes", maxSignatureBytes)
	case d.Kind == "" || d.Kind == api.Driver:
		return nil
	case d.Kind != api.WASM && d.Kind != api.Script:
		return invalid("%.80q cannot be deployed: only sandboxed modules, scripts and built-in drivers can", d.Kind)
	case len(module) == 0:
		return invalid("the module is empty, or its upload was interrupted")
	case api.Digest(module) != d.Digest:
		return invalid("wrong digest: the module has %s, expected %.80s", api.Digest(module), d.Digest)
	}
	return nil
}

// nextVersion applies a request to the current version, which may be nil.
func nextVersion(current *api.Version, d *api.DeployRequest, size int64) (*api.Version, error) {
	v := &api.Version{Kind: d.Kind, Source: d.Source}
	var kept api.Options
	if current != nil {
		kept = current.Options
	}
	switch {
	case d.Kind == "" && current == nil:
		return nil, invalid("transform %q is not deployed yet, so it needs a module: "+
			"give a WASM file or a script after its name, or --driver", d.Name)
	case d.Kind == "":
		*v = *current
		v.Replaces = 0
	case d.Kind == api.Driver:
		v.Driver = d.Driver
		if current != nil && current.Kind != api.Driver { // a driver has no sandbox
			kept, _ = mergeMembers(kept, api.Options{limitsKey: nil, grantsKey: nil}, false) // the keys are valid
		}
	default:
		v.Digest = d.Digest
		v.Size = size
	}
	var err error
	v.Options, err = mergeOptions(kept, d.Options)
	if err != nil {
		return nil, err
	}
	// The digest is pinned for this request only; an upgrade that kept it could never succeed.
	if pinned := v.Options[sumKey]; pinned != nil {
		var sum string
		_ = json.Unmarshal(pinned, &sum) // anything else than a string is a wrong digest
		if !strings.EqualFold(api.DigestPrefix+strings.TrimPrefix(sum, api.DigestPrefix), v.Digest) {
			return nil, invalid("wrong digest: the module has %s, expected %.80s", cmp.Or(v.Digest, "none"), pinned)
		}
		delete(v.Options, sumKey)
	}
	return v, nil
}
