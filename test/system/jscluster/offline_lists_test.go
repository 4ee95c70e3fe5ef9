//go:build integration

package jscluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestConsumersOfAnOfflineStreamAreListedAsMissing(t *testing.T) {
	for replicas, storage := range map[int]string{1: "file", 2: "memory"} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startCluster(t, 2*replicas+1)
				app := connect(t, c.Servers[0], "app")
				holders := servers(app.create("S", replicas, fmt.Sprintf(`,"storage":%q`, storage)).Cluster)
				want := []string{"a", "b", "c"}
				for _, name := range want {
					app.putDurable(name, "")
				}
				time.Sleep(time.Second)
				for _, name := range holders {
					c.named(name).Kill()
				}
				time.Sleep(10 * time.Second)

				app = connect(t, c.except(holders...)[0], "app")
				for offset := range len(want) + 1 {
					request := fmt.Sprintf(`{"offset":%d}`, offset)
					var list api.ConsumerListResponse
					app.must("CONSUMER.LIST.S", request, &list)
					var described []string
					for _, info := range list.Consumers {
						described = append(described, info.Config.Durable)
					}
					complete := slices.Equal(list.Missing, want[offset:]) && slices.Equal(described, want[offset:])
					if !complete || list.Total != len(want) {
						t.Errorf("from %d: %v and missing %v, of %d", offset, described, list.Missing, list.Total)
					}
					var names api.ConsumerNamesResponse
					app.must("CONSUMER.NAMES.S", request, &names)
					if !slices.Equal([]string(names.Consumers), want[offset:]) {
						t.Errorf("the names from %d are %v", offset, names.Consumers)
					}
				}
				app.refused("CONSUMER.INFO.S.a", "", api.ErrStreamOffline.Code, "")
				app.refused("CONSUMER.LIST.S", `{"offset":"x"}`, api.ErrInvalidJSON.Code, "")
				app.refused("CONSUMER.LIST.NONE", "", api.ErrStreamNotFound.Code, "")
			})
		})
	}
}

func TestClientThatListsStreamsReachesTheEndAlthoughOneIsOffline(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app := connect(t, c.Servers[0], "app")
		app.create("A", 1, on("n3"))
		app.create("B", 1, on("n1"))
		app.create("C", 1, on("n3"))
		c.Servers[2].Kill()
		time.Sleep(10 * time.Second)
		var names []string
		streams := app.ListStreams(app.ctx)
		for info := range streams.Info() {
			names = append(names, info.Config.Name)
		}
		if want := []string{"A", "B", "C"}; streams.Err() != nil || !slices.Equal(names, want) {
			t.Errorf("listed %v, want %v: %v", names, want, streams.Err())
		}
	})
}
