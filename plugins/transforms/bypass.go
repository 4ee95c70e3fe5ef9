package transforms

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// neighbours are the operator's transforms that a tenant's stage must not get around.
type neighbours struct {
	earlier []*planned // have judged the message, which must therefore stay as it is
	later   []*planned // must still select it
	signers []*planned // have written a header field that receivers trust
	// guarded is set if the operator has any transform in the account.
	guarded bool
}

// signer is a compiled-in driver that writes a header field which receivers trust.
type signer interface {
	// Signatures returns the lines of a header block that a receiver would take for that field.
	Signatures(settings *option.Settings, block []byte) [][]byte
}

// laterHooks returns the hooks at which the operator's transforms get what a tenant's has made at a hook.
func laterHooks(hook transform.Hooks) transform.Hooks {
	const egress = transform.OnExport | transform.OnImport | transform.OnDeliver
	switch hook {
	case transform.OnPublish:
		return transform.OnPublish | transform.OnIngest | egress
	case transform.OnIngest:
		return transform.OnIngest | egress
	}
	return 0
}

// neighboursOf returns the neighbours of a tenant's transform at a hook.
func (p *Plan) neighboursOf(tenant *planned, hook transform.Hooks) neighbours {
	account, writes := tenant.tenant(), tenant.description.Writes
	all := p.operators(account, laterHooks(transform.OnPublish))
	n := neighbours{guarded: len(all) > 0}
	if hook == transform.OnIngest {
		n.earlier = p.operators(account, transform.OnPublish)
	}
	if writes&transform.Subject != 0 {
		n.later = p.operators(account, laterHooks(hook))
	}
	if hook == transform.OnDeliver {
		n.signers = slices.DeleteFunc(all, func(p *planned) bool {
			_, signs := p.driver.(signer)
			return !signs
		})
		n.guarded = len(n.signers) > 0
	}
	return n
}

// covers reports whether the transform sees a subject, or the one that it is an MQTT copy of.
func (p *planned) covers(name []byte) bool {
	return p.selects(name) || mqttcopy.AnyOriginal(name, p.selects)
}

// holdsMessages reports whether a subject carries messages of other subjects inside a protocol's records or requests.
func holdsMessages(name []byte) bool {
	return mqttcopy.IsSessionTraffic(name) || header.HasPrefix(name, "_STAN.")
}

// checkBypass refuses a tenant's result that would undo an earlier transform of the operator, or evade a later one.
func (s *stage) checkBypass(hook transform.Hooks, input *transform.Message, r *transform.Result) error {
	if s.host.tenant == "" {
		return nil
	}
	for n := range r.Messages {
		output := r.Message(n, *input)
		var err error
		if hook == transform.OnDeliver {
			err = s.neighbours.checkSignatures(input, &output)
		} else {
			err = s.neighbours.checkRoute(input.Subject, output.Subject)
		}
		err = cmp.Or(err, checkOrigins(input.Header, output.Header), checkMark(input.Header, output.Header))
		if err != nil {
			return err
		}
	}
	return nil
}

// checkOrigins refuses a new origin, which the operator's transforms, also in other accounts, would take for the
// message's subject.
func checkOrigins(input, output []byte) error {
	if !origin.Present(output) {
		return nil
	}
	if slices.EqualFunc(slices.Collect(origin.InHeader(input)), slices.Collect(origin.InHeader(output)), bytes.Equal) {
		return nil
	}
	return fmt.Errorf("%w: only the server writes %s and %s", errInvalidHeader, origin.Field, origin.SubjectField)
}

// checkMark refuses a new mark of a publication, which would keep the operator's transforms from publishing.
func checkMark(input, output []byte) error {
	if pipeline.IsPublication(output) && !pipeline.IsPublication(input) {
		return fmt.Errorf("%w: only the server writes %s", errInvalidHeader, pipeline.PublishedByHeader)
	}
	return nil
}

// checkRoute checks a changed message on publish or ingest.
func (n *neighbours) checkRoute(input, output []byte) error {
	moved := !bytes.Equal(input, output)
	switch {
	case moved && (reserved.NoDelegation.Covers(output) || header.HasPrefix(output, mqttcopy.Certificates)):
		return errReserved
	case n.guarded && holdsMessages(input):
		return fmt.Errorf("%w: it would change a protocol's record of a message, which the operator's transforms "+
			"do not see", errInvalidResult)
	}
	for _, p := range n.earlier {
		if p.covers(input) || p.covers(output) {
			return fmt.Errorf("%w: it would change a message after the operator's transform %s",
				errInvalidResult, p.Name)
		}
	}
	for _, p := range n.later {
		if moved && p.covers(input) && !p.selects(output) {
			return fmt.Errorf("%w %.100q: the operator's transform %s would not see the message",
				errInvalidSubject, output, p.Name)
		}
	}
	return nil
}

// checkSignatures checks a changed message on deliver. It may lose a trusted field, but not get another.
func (n *neighbours) checkSignatures(input, output *transform.Message) error {
	for _, p := range n.signers {
		signed := p.covers(input.Subject)
		if !signed && p.covers(output.Subject) {
			return fmt.Errorf("%w %.100q: the operator's transform %s has not seen the message",
				errInvalidSubject, output.Subject, p.Name)
		}
		if !signed {
			continue
		}
		genuine := p.driver.(signer).Signatures(p.settings, input.Header)
		shown := p.driver.(signer).Signatures(p.settings, output.Header)
		if len(shown) > 0 && !slices.EqualFunc(shown, genuine, bytes.Equal) {
			return fmt.Errorf("%w: it would forge the header of the operator's transform %s", errInvalidResult, p.Name)
		}
	}
	return nil
}
