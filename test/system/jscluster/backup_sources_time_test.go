//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestBackupOfABusyStreamDoesNotWaitForItsStoreForEachSource(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const commitTime = 20 * time.Millisecond
		var sources []string
		for i := range 100 {
			sources = append(sources, fmt.Sprintf(`{"name":"U%d"}`, i))
		}
		site := startOutageSite(t, 1, `,"sources":[`+strings.Join(sources, ",")+`]`, func(c *cluster) {
			drivers := c.Servers[0].Drivers.Storage
			drivers[len(drivers)-1].(*fallibleStore).commitTime = commitTime
		})
		stop := site.app.publishSteadily("S.x", 200)
		defer stop()
		time.Sleep(time.Second)
		began := time.Now()
		site.app.backUp("S")
		if took := time.Since(began); took > 20*commitTime {
			t.Errorf("the backup has taken %v", took)
		}
	})
}
