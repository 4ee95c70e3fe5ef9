//go:build integration

package jscluster

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// scatterer makes a part of each word, with that word as its subject.
type scatterer struct{ wordSplitter }

func (s scatterer) Describe() transform.Description {
	d := s.wordSplitter.Describe()
	d.Writes |= transform.Subject
	return d
}

func (s scatterer) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return s, nil
}

func (scatterer) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		var parts []transform.Change
		for word := range bytes.FieldsSeq(m.Payload) {
			parts = append(parts, transform.Change{}.WithSubject(word))
		}
		answer.Replace(parts...)
	}
	return nil
}

func withScatterer(s *testcluster.Server) {
	s.Drivers.Transform = append(s.Drivers.Transform, scatterer{})
	s.Settings.Config += `
		transforms: [{name: words, driver: words, on: publish, subjects: "S.words", emit: ["S.*", "T.*", nowhere]}]
	`
}

// expectScattered publishes a message with a part on each of some subjects, and checks whether that is acknowledged.
func (c *client) expectScattered(subjects string, acknowledged bool) {
	c.t.Helper()
	_, err := c.Publish(c.ctx, "S.words", []byte(subjects))
	if (err == nil) != acknowledged {
		c.t.Fatalf("the parts on %s have the result %v", subjects, err)
	}
}

func TestSplitPublishFailsWhileTheStreamOfAPartIsAcrossABrokenLeafConnection(t *testing.T) {
	for name, publisher := range map[string]int{"on the hub": 0, "on the leaf node": 1} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := reserveCluster(t, 2)
				address := c.Servers[0].ReserveLeafAddr()
				for i, leafnodes := range []string{
					fmt.Sprintf("listen: %q", address),
					fmt.Sprintf(`remotes: [{url: "nats://app:app@%s", account: APP}]`, address),
				} {
					c.Servers[i].Settings = testcluster.Settings{Standalone: true, Config: fmt.Sprintf(
						"jetstream { store_dir: %q, domain: d%d }\n%s\nleafnodes { %s }",
						t.TempDir(), i, accounts, leafnodes)}
				}
				near, far := c.Servers[publisher], c.Servers[1-publisher]
				withScatterer(near)
				near.Start()
				far.Start()
				app := connect(t, near, "app")
				app.create("S", 1, "")
				connect(t, far, "app").create("T", 1, "")
				pause := func() { time.Sleep(15 * time.Second) }
				pause()
				app.expectScattered("S.a T.a nowhere", true)

				far.Stop()
				pause()
				app.expectScattered("S.a T.b", false)
				app.expectScattered("S.a nowhere", true)
				far.Start()
				pause()
				app.expectScattered("S.a T.b", true)
				connect(t, far, "app").awaitMessages("T", 2)
				app.awaitMessages("S", 3)

				connect(t, far, "app").must("STREAM.DELETE.T", "", nil)
				pause()
				app.expectScattered("S.a T.b", true)
			})
		})
	}
}

func TestSplitPublishFailsWhileTheImportedStreamOfAPartHasNoLeader(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3)
		for _, s := range c.Servers {
			s.Settings.Config = strings.NewReplacer(
				"APP { ", `APP { imports: [{service: {account: OTHER, subject: "T.>"}}], `,
				"OTHER { ", `OTHER { exports: [{service: "T.>"}], `).Replace(s.Settings.Config)
			withScatterer(s)
		}
		app := connect(t, c.start().Servers[0], "app")
		app.create("S", 1, on("n1"))
		connect(t, c.Servers[0], "other").create("T", 1, on("n3"))
		app.expectScattered("S.a T.a nowhere", true)
		c.Servers[2].Stop()
		time.Sleep(15 * time.Second)
		app.expectScattered("S.a T.a", false)
		app.expectScattered("S.a nowhere", true)
		c.Servers[2].Start()
		c.awaitHealthy()
		app.expectScattered("S.a T.a", true)
	})
}
