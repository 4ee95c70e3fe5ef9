//go:build integration

package jscluster

import (
	"slices"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// expectFindings waits for the names of all findings in order, and of those that offer a remedy.
func (d doctorClient) expectFindings(names, offers []string) {
	d.t.Helper()
	d.until(func(r doctor.Result) bool {
		var found, offered []string
		for _, f := range r.Findings {
			found = append(found, f.Name)
			if f.Accept != nil {
				offered = append(offered, f.Name)
			}
		}
		return slices.Equal(found, names) && slices.Equal(offered, offers)
	})
}

func TestDoctorShowsADeadServerFirstAndOffersToDeleteNoStreamThatItsRemovalKeeps(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app, d := connect(t, c.Servers[0], "app"), doctorOf(t, c.Servers[0])
		app.createMovable("S", "n3", "")
		app.create("PINNED", 1, on("n3"))
		c.Servers[2].Stop()
		d.expectFindings([]string{"server:n3", "APP/PINNED", "APP/S"}, []string{"server:n3"})
		d.refuses("APP/S", "server:n3")

		d.accept("server:n3")
		d.expectFindings([]string{"APP/PINNED", "APP/S"}, []string{"APP/PINNED"}) // S notes its lost messages
		app.must("CONSUMER.INFO.S.worker", "", nil)
		d.accept("APP/PINNED")
		d.awaitWell()
	})
}

func TestDoctorShowsServersBeforeTheMetadataAndThatBeforeStreams(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		connect(t, c.Servers[0], "app").create("S", 3, "")
		c.Servers[1].Stop()
		c.Servers[2].Stop()
		doctorOf(t, c.Servers[0]).expectFindings(
			[]string{"server:n2", "server:n3", "metadata", "APP/S"}, []string{"metadata"})
	})
}
