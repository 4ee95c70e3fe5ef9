package stantest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/system/plugins/probe"
)

func TestTransformsKnowThePublisherOfAChannel(t *testing.T) {
	onVirtualTime(t, testTransformsKnowThePublisherOfAChannel)
}

func testTransformsKnowThePublisherOfAChannel(t *testing.T) {
	for _, hook := range []string{"publish", "ingest"} {
		s, drivers := testcluster.Start(t, testcluster.Options{}).Reserve(), testcluster.Drivers()
		drivers.Transform = append(drivers.Transform, probe.Driver{})
		s.Drivers = &drivers
		s.Settings = testcluster.Settings{Standalone: true, Config: fmt.Sprintf(`
			authorization { users: [{user: ann, password: pw}, {user: bob, password: pw}] }
			transforms: [{name: probe, driver: probe, on: %s, subjects: "t.>"}]
			streaming {}`, hook)}
		s.Start()
		as := func(user string) string { return strings.Replace(s.URL(), "//", "//"+user+":pw@", 1) }
		ann, bob := connect(t, as("ann"), "first"), connect(t, as("bob"), "second")
		live := subscribe(t, ann, "t.a", "")
		must(t, ann.Publish("t.a", nil))
		must(t, bob.Publish("t.a", nil))
		live.expectData("1 ann $G 127.0.0.1", "2 bob $G 127.0.0.1")
	}
}
