package deployment

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/trellismq/trellis/internal/base/signature"
	"github.com/trellismq/trellis/plugins/deployments/api"
)

// sender is a client's Deploy or DryRun.
type sender func(context.Context, api.DeployRequest, []byte) (*api.Result, error)

// deploySigned deploys a module with any number of signatures. Only the server knows which keys it trusts, and a
// request holds few signatures, so they are offered in groups, the last ones first.
func deploySigned(ctx context.Context, send sender, request api.DeployRequest, content []byte) (*api.Result, error) {
	remaining := request.Signatures
	for {
		first := lastGroup(remaining)
		request.Signatures = remaining[first:]
		remaining = remaining[:first]
		result, err := send(ctx, request, content)
		refusal, refused := errors.AsType[*api.Error](err)
		if len(remaining) == 0 || !refused || !strings.Contains(refusal.Description, api.OnlySigned) {
			return result, err
		}
	}
}

// lastGroup returns the index from which on the signatures fit into one request. It takes at least one.
func lastGroup(signatures []signature.Signature) int {
	first := max(len(signatures)-signature.MaxSignatures, 0)
	for ; first < len(signatures)-1; first++ {
		encoded, _ := json.Marshal(signatures[first:]) // bytes and strings always encode
		if len(encoded) <= api.MaxSignatureBytes {
			break
		}
	}
	return first
}
