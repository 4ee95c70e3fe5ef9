package descriptors

import "testing"

func TestReserveIsASmallPartOfUsualLimits(t *testing.T) {
	t.Parallel()
	clustered := Needs{Own: 24, Peers: 12}
	for _, test := range []struct {
		limit    int
		needs    Needs
		perMille int
	}{
		{1 << 10, Needs{}, 30}, {1 << 10, clustered, 65}, {1 << 16, clustered, 5}, {1 << 20, clustered, 4},
	} {
		if got := test.needs.sizes(test.limit).total; got*1000 > test.perMille*test.limit {
			t.Errorf("%+v: the reserve has %d descriptors", test, got)
		}
	}
}

func TestCachesLeaveRoomForConnectionsBesideAnyReserve(t *testing.T) {
	t.Parallel()
	for limit := 16; limit < unlimited/2; limit += 1 + limit/7 {
		for _, needs := range []Needs{{}, {Own: 24}, {Peers: 1 << 20}, {Own: 1 << 20, Peers: 12}} {
			size := needs.sizes(limit)
			if size.total >= margin(limit) || size.peers > size.total/2 {
				t.Errorf("limit %d, %+v: %+v, and a margin of %d", limit, needs, size, margin(limit))
			}
		}
	}
}
