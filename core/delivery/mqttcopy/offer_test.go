package mqttcopy_test

import (
	"slices"
	"testing"

	"github.com/trellismq/trellis/core/delivery/mqttcopy"
)

func TestEachSharedSubscriptionGoesToOneDomain(t *testing.T) {
	t.Parallel()
	one, two := mqttcopy.ShareConsumer+"1", mqttcopy.ShareConsumer+"2"
	offers := func() []string { return []string{two + ".west", one + ".west", one + ".east"} }
	if got := mqttcopy.PickOffers(offers(), nil, nil); !slices.Equal(got, []string{one + ".east", two + ".west"}) {
		t.Errorf("without a preference: got %q", got)
	}
	picked := mqttcopy.PickOffers(offers(), nil, new("west"))
	west := mqttcopy.WithOffers(nil, picked, "west")
	east := mqttcopy.WithOffers(west, mqttcopy.PickOffers(offers(), west, new("east")), "east")
	for _, consumer := range []string{one, two} {
		if mqttcopy.ServedElsewhere(west, consumer) || !mqttcopy.ServedElsewhere(east, consumer) {
			t.Errorf("%s is not served in the west alone: %q, %q", consumer, west, east)
		}
		if mqttcopy.ServedElsewhere(mqttcopy.WithoutDomain(east), consumer) {
			t.Errorf("%s skips a copy without a domain", consumer)
		}
	}
}
