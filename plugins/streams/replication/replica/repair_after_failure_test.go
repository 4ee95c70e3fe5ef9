package replica_test

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

func TestFirstRepairAfterAFailureOfTheStoreSucceeds(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.settleMarks()
		c.disks["a"].Inject(faulty.Fault{Kind: faulty.Write})
		c.leader().request(message("x", "meets the failure"))
		time.Sleep(time.Second)
		c.disks["a"].Heal()
		time.Sleep(10 * time.Second)
		c.converge()
		want := c.server("c").contents()
		c.damage("a", mark(0))
		c.damage("b", mark(0))
		c.expectContents(want)
	})
}
