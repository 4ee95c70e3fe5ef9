package main

import (
	"testing"
	"time"
)

func TestScenariosWithSeveralServersGiveFigures(t *testing.T) {
	nats := reference(t)
	for _, sc := range []scenario{
		{name: "queue group", topology: cluster(3), start: floodTo(16, "workers", 1, 2)},
		{name: "request", topology: cluster(2), start: requestAcross},
		{name: "gateway", topology: superCluster(2), start: floodTo(16, "", 1)},
		{name: "join", topology: cluster(2), joins: 1_000},
	} {
		t.Run(sc.name, func(t *testing.T) {
			t.Parallel()
			got, err := measure(t.Context(), sc, rawSockets{}, nats, t.TempDir(), timing{window: 50 * time.Millisecond})
			if err != nil || !(got.cpu > 0) || !(got.private > 0) || !(got.resident > got.private) {
				t.Errorf("%v, %v", got, err)
			}
		})
	}
}

func TestReplicatedScenariosGiveFigures(t *testing.T) {
	if testing.Short() {
		t.Skip("SKIPPED, NOTHING WAS RUN: -short leaves out what has to build trellis")
	}
	trellis := builtTrellis(t)
	for _, sc := range []scenario{
		{name: "publish", start: storing{clients: 1, size: 16, waits: true}.in(durable)},
		{name: "failover", instead: failover(3)},
		{name: "catch up", monitor: true, instead: catchUp(100, 16)},
		{name: "idle", instead: idleStreams(3, 300*time.Millisecond)},
	} {
		t.Run(sc.name, func(t *testing.T) {
			t.Parallel()
			sc.topology, sc.streams = cluster(replicas), durable
			got, err := measure(t.Context(), sc, rawSockets{}, trellis, t.TempDir(), timing{window: time.Second})
			if err != nil || !(got.cpu > 0 || got.gap > 0) {
				t.Errorf("%v, %v", got, err)
			}
		})
	}
}

func TestDeploymentCountsTheCPUOfAllServers(t *testing.T) {
	d, err := deploy(t.Context(), cluster(2), 2, reference(t), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer d.stop()
	first, _ := cpuTime(d.servers[0].pid)
	second, _ := cpuTime(d.servers[1].pid)
	if all, err := d.cpuTime(); err != nil || first <= 0 || second <= 0 || all < first+second {
		t.Errorf("CPU time %v for servers with %v and %v, %v", all, first, second, err)
	}
}
