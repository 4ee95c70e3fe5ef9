//go:build integration

package jscluster

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestStreamWithOneReplicaAndADamagedMessageCanBeScaled(t *testing.T) {
	vnet.Test(t, testStreamWithOneReplicaAndADamagedMessageCanBeScaled)
}

func testStreamWithOneReplicaAndADamagedMessageCanBeScaled(t *testing.T) {
	c := startCluster(t, 3)
	app, holder := connect(t, c.Servers[0], "app"), c.named("n3")
	app.create("S", 1, on("n3"))
	for _, payload := range []string{"first", "precious", "last"} {
		_, err := app.Publish(app.ctx, "S.x", []byte(payload))
		check(t, err)
	}
	holder.Stop()
	segments, _ := filepath.Glob(filepath.Join(storeOf(t, holder), "segments", "*"))
	for _, path := range segments {
		data, err := os.ReadFile(path)
		check(t, err)
		check(t, os.WriteFile(path, bytes.ReplaceAll(data, []byte("precious"), []byte("Precious")), 0o600))
	}
	holder.Start()
	c.AwaitMesh()
	c.awaitHealthy()
	app.settled("S")
	app.must("STREAM.UPDATE.S", streamConfig("S", 3, ""), nil)
	app.awaitInfo("S", "three replicas", func(info *api.StreamInfo) bool { return len(servers(info.Cluster)) == 3 })
	app.settled("S")
	app.stepDown("S")
	state := app.settled("S").State
	if state.Messages != 2 || state.Lost == nil || !slices.Equal(state.Lost.Seqs, []uint64{2}) {
		t.Errorf("the stream has %d messages, and has lost %+v", state.Messages, state.Lost)
	}
}
