package jetstream

import (
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

type declareLostResponse struct {
	api.Response
	engine.DeclarationResult
}

// declareLost handles STREAM.PURGE.*.LOST, which nats-server does not have. Its subject puts it out of reach of a user
// who is denied all purges.
func (r *request) declareLost(response *declareLostResponse) error {
	var body engine.Declaration
	if err := r.decodeOptional(&body); err != nil {
		return err
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	response.DeclarationResult, err = s.engine.DeclareLost(r, body)
	return err
}
