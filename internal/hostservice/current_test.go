package hostservice

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func TestAMirrorIsOnlyAsCurrentAsItsLastContactWithTheOrigin(t *testing.T) {
	t.Parallel()
	asked := time.Unix(1000, 0)
	for name, c := range map[string]struct {
		info api.StreamInfo
		want time.Time
	}{
		"no origin": {want: asked},
		"silent":    {api.StreamInfo{Mirror: &api.SourceInfo{Active: time.Minute}}, asked.Add(-time.Minute)},
		"behind":    {info: api.StreamInfo{Mirror: &api.SourceInfo{Lag: 1}}},
		"unheard":   {info: api.StreamInfo{Sources: []*api.SourceInfo{{}, {Active: -1}}}},
	} {
		if got := currentAsOf(&c.info, asked); !got.Equal(c.want) {
			t.Errorf("%s: current as of %v, want %v", name, got, c.want)
		}
	}
}

func TestALoginThatReadsVeryManyKeysFollowsEveryChange(t *testing.T) {
	t.Parallel()
	const last = 2 * maxReads
	changes := Changes{map[keyID]struct{}{last: {}}}
	var reads Reads
	for id := range keyID(last + 1) {
		reads.add(id, id)
		if got, want := changes.Affect(&reads), id >= maxReads; got != want {
			t.Fatalf("after %d keys, a change of the last counts: %v", id+1, got)
		}
	}
}
