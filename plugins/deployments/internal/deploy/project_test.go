package deploy

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// flatOptions has the values of settings. A setting that is absent is not set.
type flatOptions map[string]int

var someSettings = []string{"timeout", "on_error", "grants.log", "grants.clock", "config.a", "config.A"}

func drawOptions(r *rapid.T, label string, settings []string) flatOptions {
	return rapid.MapOf(rapid.SampledFrom(settings), rapid.IntRange(1, 2)).Draw(r, label)
}

func (f flatOptions) nested() api.Options {
	blocks, options := make(map[string]map[string]int), api.Options{}
	for setting, value := range f {
		name, member, isMember := strings.Cut(setting, ".")
		options[name], _ = json.Marshal(value)
		if isMember {
			if blocks[name] == nil {
				blocks[name] = make(map[string]int)
			}
			blocks[name][member] = value
			options[name], _ = json.Marshal(blocks[name])
		}
	}
	return options
}

// withVariables returns options in which some values are the names of variables, which are negative numbers here.
func withVariables(r *rapid.T, options flatOptions) flatOptions {
	spelled := maps.Clone(options)
	for _, setting := range slices.Sorted(maps.Keys(options)) {
		spelled[setting] = rapid.SampledFrom([]int{options[setting], -1, -2}).Draw(r, "spelling")
	}
	return spelled
}

func TestUpgradeTakesFlagsThenEditsThenWhatRuns(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(r *rapid.T) {
		running, before := drawOptions(r, "running", someSettings), drawOptions(r, "before", someSettings)
		file, flags := drawOptions(r, "file", someSettings), drawOptions(r, "flags", someSettings[:4])
		current, hasRecord := &api.Version{Options: running.nested()}, rapid.Bool().Draw(r, "record")
		spelledBefore, spelled := withVariables(r, before), withVariables(r, file)
		if hasRecord {
			current.Project = recordProject(nil, &api.DeployRequest{
				Project: before.nested(), Unexpanded: spelledBefore.nested(),
			})
		}
		want, differing := maps.Clone(running), 0
		for _, setting := range someSettings {
			switch {
			case flags[setting] != 0:
				want[setting] = flags[setting]
			case hasRecord && spelled[setting] != spelledBefore[setting] &&
				(file[setting] != 0 || running[setting] == spelledBefore[setting]):
				want[setting] = file[setting]
			case file[setting] != running[setting]:
				differing++
			}
		}
		maps.DeleteFunc(want, func(_ string, value int) bool { return value == 0 })
		request, result := applyProject(current, &api.DeployRequest{
			Options: flags.nested(), Project: file.nested(), Unexpanded: spelled.nested(),
		})
		merged, err := mergeOptions(current.Options, request)
		got := flatOptions{}
		for setting, v := range settingsOf(merged) {
			got[setting] = int(v.Int)
		}
		if err != nil || !maps.Equal(got, want) || len(result.Differing) != differing {
			r.Fatalf("got %v, %+v and %v; want %v, with %d that differ", got, result, err, want, differing)
		}
	})
}
