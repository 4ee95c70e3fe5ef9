package streams

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/provided"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// The remedies that succeed are tested on whole clusters, in test/system/jscluster.
func TestRemedyThatAServerCannotCarryOutGivesUpNothing(t *testing.T) {
	t.Parallel()
	s := new(doctorService)
	s.Host.Host.Host = &module.Host{Provided: new(provided.Values)} // of a server without JetStream
	// Its nil meta group fails the test if a remedy changes the cluster.
	replication := new(streamhost.Replication)
	for name, remedy := range map[string]doctor.Remedy{
		"no server to remove":           {Action: doctor.RemoveServer},
		"several servers to remove":     {Action: doctor.RemoveServer, Servers: []string{"n1", "n2"}},
		"stray without JetStream":       {Action: doctor.DiscardStray},
		"shared copy without JetStream": {Action: doctor.DiscardUnserved},
	} {
		if err := s.applyToCluster(t.Context(), replication, remedy); !errors.Is(err, errChanged) {
			t.Errorf("%s: %v", name, err)
		}
	}
	err := s.applyToCluster(t.Context(), replication, doctor.Remedy{Action: "of_tomorrow"})
	if !strings.Contains(fmt.Sprint(err), `does not know the remedy "of_tomorrow"`) {
		t.Errorf("an unknown remedy: %v", err)
	}
}
