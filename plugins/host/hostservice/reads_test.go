package hostservice

import "testing"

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
