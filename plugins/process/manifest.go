package process

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"reflect"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/storage"
)

// ask requests the manifest of the plugin at an endpoint. An error is an outage: the configuration may well be right.
func ask(ctx context.Context, where endpoint, p timing) (artefact.Manifest, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, p.start, fmt.Errorf("no response within %v", p.start))
	defer cancel()
	c, err := where.connect(ctx)
	if err != nil {
		return artefact.Manifest{}, outage.Mark(err)
	}
	defer c.close()
	m, err := where.manifest(ctx, c)
	if err != nil {
		return artefact.Manifest{}, outage.Mark(err)
	}
	return m, nil
}

// description is the response to one call of Describe.
type description struct {
	manifest artefact.Manifest
	digest   string // of the manifest's text
	// sendsDigest is set if the plugin puts that digest into proto.ManifestHeader, as all since release 0.10 do.
	sendsDigest bool
	process     string // see proto.AcknowledgeHeader; "" if the plugin does not send that
	wasHedged   bool   // an earlier attempt has had no response
}

func (d description) lacksDigest() bool { return !d.sendsDigest }

func describe(ctx context.Context, c *connection) (description, error) {
	if c.router == nil {
		return describeOnce(ctx, c)
	}
	d, overtook, err := hedge(ctx, func(ctx context.Context) (description, error) { return describeOnce(ctx, c) })
	d.wasHedged = overtook
	return d, err
}

func describeOnce(ctx context.Context, c *connection) (description, error) {
	var header metadata.MD
	answer, err := pluginpb.NewPluginClient(c.conn).Describe(ctx, new(pluginpb.DescribeRequest), grpc.Header(&header))
	if status.Code(err) == codes.Unimplemented { // an external plugin has no handshake with its version
		return description{}, &HandshakeError{fmt.Sprintf("plugin does not support protocol version %d", proto.Version)}
	}
	if err != nil {
		return description{}, callError(ctx, err)
	}
	text := []byte(answer.GetManifest())
	sum := sha256.Sum256(text)
	d := description{digest: hex.EncodeToString(sum[:]), sendsDigest: digestIn(header) != ""}
	d.process = processIn(header)
	err = json.Unmarshal(text, &d.manifest)
	return d, err
}

// digestIn returns the digest of the manifest in the header of a response, or "".
func digestIn(header metadata.MD) string {
	if values := header.Get(proto.ManifestHeader); len(values) == 1 {
		return values[0]
	}
	return ""
}

// changedError refuses a plugin that has been upgraded, and no longer fits the manifest that was loaded.
type changedError struct{ contract string }

func (e changedError) Error() string {
	if e.contract == proto.Storage {
		return "the plugin now has another name, fewer capabilities or lower limits; " +
			"bring its earlier version back, or restart the server"
	}
	return "the plugin's manifest has changed, so the plugin must be loaded again"
}

// ManifestChanged marks the error for plugins/host, which then loads the plugin again.
func (changedError) ManifestChanged() {}

// checkManifest returns a changedError unless a plugin with the current manifest can be called as the loaded one says.
// The version and the options do not matter for that, since the plugin checks its settings itself.
func (o *opening) checkManifest(current artefact.Manifest) error {
	var fits bool
	if o.contract == proto.Storage {
		fits = current.Storage != nil && offersAll(current.Storage, o.manifest.Storage)
	} else {
		fits = reflect.DeepEqual(callingRules(current, o.contract), callingRules(o.manifest, o.contract))
	}
	if !fits {
		return changedError{o.contract}
	}
	return nil
}

// callingRules returns the part of a manifest that decides what an authenticator or a transform is sent.
func callingRules(m artefact.Manifest, contract string) (rules artefact.Manifest) {
	if contract == proto.Auth && m.Auth != nil {
		rules.Auth = new(*m.Auth)
		rules.Auth.Summary = ""
		rules.Auth.Options = nil
	}
	if contract == proto.Transform && m.Transform != nil {
		rules.Transform = new(*m.Transform)
		rules.Transform.Summary = ""
		rules.Transform.Options = nil
	}
	return rules
}

// offersAll reports whether a storage driver can do all that an earlier version could.
func offersAll(current, earlier *storage.Description) bool {
	if current.Name != earlier.Name || earlier.Capabilities&^current.Capabilities != 0 {
		return false
	}
	now, before := limitList(current.Limits), limitList(earlier.Limits)
	for i := range now {
		const unlimited = 0
		if now[i] != unlimited && (before[i] == unlimited || now[i] < before[i]) {
			return false
		}
	}
	return true
}

func limitList(l storage.Limits) []int {
	return []int{l.Batch, l.Ops, l.Record, l.Subject, l.Header, l.Document, l.Key, l.Label}
}
