package doctor

import (
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// volumes returns a finding for each server whose missing or set-aside stores make streams wait. Its remedy is that of
// all those streams. The plans are by the names of the streams.
func volumes(streams []Finding, plans map[string]meta.Rescue) (findings []Finding) {
	waiting := make(map[string][]Finding) // by server
	for _, f := range streams {
		if f.Remedy.Action != RescueStream {
			continue
		}
		for _, server := range plans[f.Name].Volumes {
			waiting[server] = append(waiting[server], f)
		}
	}
	for _, server := range slices.Sorted(maps.Keys(waiting)) {
		findings = append(findings, volume(server, waiting[server], plans))
	}
	return findings
}

func volume(server string, waiting []Finding, plans map[string]meta.Rescue) Finding {
	f := Finding{Name: "volume:" + server, Remedy: Remedy{Action: GiveUpVolume}}
	var names, shared []string
	for _, stream := range waiting {
		f.Remedy.Streams = append(f.Remedy.Streams, stream.Remedy.ID)
		names = append(names, stream.Name)
		if len(plans[stream.Name].Volumes) > 1 {
			shared = append(shared, stream.Name)
		}
	}
	f.Condition = diagnosis.Wait("the volume of server "+server,
		fmt.Sprintf("lacks data; streams that wait for it: %d", len(waiting)),
		"Bring the data back, as advised for each.")
	f.Loss = "what it held of " + shortList(names)
	if len(shared) > 0 {
		f.Loss += " (and what the missing volumes of other servers held of " + shortList(shared) + ")"
	}
	return f
}
