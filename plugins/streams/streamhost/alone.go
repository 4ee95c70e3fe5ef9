package streamhost

import (
	"context"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

// LoneReplicas is provided while JetStream runs. It has the replicas in the stores of a server without a cluster.
type LoneReplicas interface {
	// Names lists those that can be served.
	Names() []engine.Name
	// Serve turns them into streams with one replica.
	Serve(context.Context) error
}
