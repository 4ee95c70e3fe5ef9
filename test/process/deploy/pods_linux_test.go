//go:build integration

package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
)

// This test does not run in parallel, so that it has the node to itself. It measures the pause, and sets no limit.
func TestPodsKeepEveryMessageThroughRestarts(t *testing.T) {
	r := newRelease(t)
	r.follow(installChart, awaitRollout)
	tr := r.startTraffic(r.connect(r.host()), 3)
	r.follow("kubectl exec trellis-0 -- trellis health")

	tr.longestPause.Store(0)
	r.follow(restartInTurn)
	r.awaitRollout()
	tr.awaitProgress()
	t.Logf("MEASURED: a rolling restart paused acknowledgements for at most %v, at a load average of %s",
		time.Duration(tr.longestPause.Load()).Round(time.Millisecond), strings.Fields(r.run("cat /proc/loadavg"))[0])

	r.follow(deleteAllPods)
	r.awaitRollout()
	tr.finish()
	r.expectNoAdviceToGiveUp()
}

// installExample installs the page's example values. It returns the option with which a client trusts them.
func (r *helmRelease) installExample() nats.Option {
	badge := server.Build(r.t, "github.com/trellismq/trellis/examples/auth-badge/plugin")
	r.run(`cp -a "$NODE/busybox" badge && mkdir badge/plugin && cp examples/auth-badge/badges.txt badge/plugin && ` +
		"cp " + quote(badge) + " badge/plugin/badge && chmod -R a+rX badge && " +
		`image registry.example.com/badge:1 badge '{"Env": ["PATH=/bin"]}'`)
	trust := makeCertificate(r.t, r.folder, r.host(), r.podHost("*"))
	r.save("values.yaml")
	r.save("users.conf")
	r.follow(createUsers, createTLS, createRedact)
	r.run(installChart + " -f values.yaml")
	r.awaitRollout()
	return trust
}

const createRedact = "kubectl create configmap redact --from-file=examples/guests/redact/redact.wasm"

// changeFilesOfTheExample also checks each thing that the example values add.
func changeFilesOfTheExample(r *helmRelease) {
	need(r.t, "mosquitto_pub")
	trust := r.installExample()
	tr := r.startTraffic(r.connectAsApp(trust), 3)
	r.connect("nats://carol:1234-5678@"+r.host(), trust) // a user of the process plugin
	r.connect("wss://app:s3cret@"+r.host()+":8080", trust)
	r.await("head -n 1 </dev/tcp/"+r.host()+"/7422", `"proto"`) // the greeting to a leaf node
	r.run("mosquitto_pub -L mqtt://app:s3cret@" + r.host() + "/devices/door -m open -q 1")
	pods := r.podIDs()

	r.t.Log("a Secret")
	r.run(`sed -i 's/{user: app,/{user: new, password: pass}, &/' users.conf`)
	r.reapply(createUsers)
	r.connect("nats://new:pass@"+r.host(), trust)

	r.t.Log("a certificate")
	r.run("cp ca.crt old.crt")
	renewed := makeCertificate(r.t, filepath.Join(r.folder, "renewed"), r.host(), r.podHost("*"))
	r.run("cp renewed/tls.* . && cat old.crt renewed/ca.crt >ca.crt")
	r.reapply(createTLS)
	r.connectAsApp(renewed)
	expectMasked(r.t, tr.finish())

	r.t.Log("a plugin's ConfigMap, with a module that has another mask")
	r.write("redact.wasm", strings.ReplaceAll(readFile(r.t, "examples/guests/redact/redact.wasm"), "***", "###"))
	r.run("kubectl create configmap redact --from-file=redact.wasm --dry-run=client -o yaml | kubectl replace -f -")
	orders := natsgo.Subscribe(r.t, tr.js.Conn(), "orders.probe")
	r.until(func() error {
		natsgo.Publish(r.t, tr.js.Conn(), orders.Subject, `{"card":"4111"}`)
		message, err := orders.NextMsg(natsgo.Patience)
		if err == nil && string(message.Data) != `{"card":"###"}` {
			return fmt.Errorf("the subscriber gets %s", message.Data)
		}
		return err
	})
	r.expectSamePods(pods)
}

func TestPodsAreRestoredAfterTheLossOfAllVolumes(t *testing.T) {
	t.Parallel()
	const eachPod = "for pod in trellis-0 trellis-1 trellis-2; do"
	r := newRelease(t)
	tr := r.installWithTraffic("")
	before := tr.acknowledged.Load()
	r.follow(eachPod,
		"kubectl exec $pod -- trellis store backup -c /etc/trellis/config/trellis.conf --all --out - >$pod.backup",
		"kubectl exec -i $pod -- trellis store verify --from - <$pod.backup",
		"done")
	tr.finish()

	r.follow(upgradeChart+" --set maintenance=true",
		"kubectl delete pvc data-trellis-0 data-trellis-1 data-trellis-2 --wait=false",
		deleteAllPods)
	r.awaitMaintenance("trellis-0", "trellis-1", "trellis-2")
	r.follow(eachPod,
		"kubectl exec -i $pod -- trellis store restore -c /etc/trellis/config/trellis.conf --from - <$pod.backup",
		"done")
	r.follow(upgradeChart+" --set maintenance=false",
		deleteAllPods,
		"kubectl wait --for=jsonpath='{.status.readyReplicas}'=3 statefulset/trellis --timeout=1h")
	r.awaitServers(tr, "trellis-0", "trellis-1", "trellis-2")
	restored := len(r.expectOrders(tr.js, before))

	t.Log("a deleted stream returns while the servers run")
	if err := tr.js.DeleteStream(t.Context(), trafficStream); err != nil {
		t.Fatal(err)
	}
	r.run("kubectl exec -i trellis-2 -- trellis store restore -c /etc/trellis/config/trellis.conf --from - " +
		"--stream ORDERS <trellis-2.backup")
	if again := len(r.expectOrders(tr.js, before)); again > restored {
		t.Errorf("one backup has %d orders, but all three restored only %d", again, restored)
	}
	r.expectNoAdviceToGiveUp()
}

func TestPodsRunCommandsInPlaceOfOneServer(t *testing.T) {
	t.Parallel()
	const (
		config = " -c /etc/trellis/config/trellis.conf"
		start  = upgradeChart + " --set maintenance=true"
		end    = upgradeChart + " --set maintenance=false"
	)
	r := newRelease(t)
	tr := r.installWithTraffic("--set config='server_tags: $TRELLIS_SERVER_NAME'")
	r.createOnFirstPod(tr.js)
	r.run("kubectl exec trellis-0 -- trellis store backup" + config + " --all --out - >trellis-0.backup")
	others := r.podIDs("trellis-1", "trellis-2")

	r.follow(start, deleteFirstPod)
	r.awaitMaintenance("trellis-0")
	if out := r.follow("kubectl exec trellis-0 -- trellis doctor" + config); !strings.Contains(out, "is stopped") {
		t.Errorf("doctor says: %s", out)
	}
	tr.awaitProgress()
	if _, err := r.try("kubectl wait --for=condition=Ready pod/trellis-0 --timeout=12s"); err == nil {
		t.Error("the pod is in the Service")
	}
	r.follow(end, deleteFirstPod)
	r.expectSamePods(others, "trellis-1", "trellis-2")

	t.Log("one pod is restored after it has returned with an empty volume")
	r.follow("kubectl delete pvc data-trellis-0 --wait=false", deleteFirstPod)
	r.await("kubectl exec trellis-0 -- trellis doctor --socket /tmp/admin.sock", "volume:trellis-0")
	r.run(start + " && kubectl delete pvc data-trellis-0 --wait=false && " + deleteFirstPod)
	r.awaitMaintenance("trellis-0")
	r.run("kubectl exec -i trellis-0 -- trellis store restore" + config + " --from - <trellis-0.backup")
	r.follow(end, deleteFirstPod)
	r.expectSamePods(others, "trellis-1", "trellis-2")
	r.await("nats --server nats://app:s3cret@"+r.host()+" stream get ONE 1", "Item: ONE#1")
	tr.finish()
}

func TestPodsWithoutVolumesKeepTheirStreamsInPostgreSQL(t *testing.T) {
	t.Parallel()
	const node = "10.244.0.1" // its address for the pods
	r := newRelease(t)
	access := "/run/pg_hba.conf"
	if err := os.WriteFile(access, []byte("local all all trust\nhost all all all trust\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	testdb.Start(t, dbserver.Postgres, "listen_addresses="+node, "hba_file="+access)
	r.write("database.yaml", `{persistence: {enabled: false}, config: 'storage { default: db, `+
		`db { driver: postgres, dsn: "postgres://trellis@`+node+`/postgres?sslmode=disable" } }'}`)
	r.install("-f database.yaml")
	tr := r.startTraffic(r.connectAsApp(), 1)
	for _, restart := range []string{restartInTurn, deleteAllPods} {
		r.follow(restart)
		r.awaitRollout()
		tr.awaitProgress()
	}
	tr.finish()
	r.expectNoAdviceToGiveUp()
}
