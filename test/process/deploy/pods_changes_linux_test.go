//go:build integration

package deploy

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// changes has a test for each row of the page's table "Changes", by the row's first cell.
var changes = map[string]func(*helmRelease){
	"change the image or configuration":                       changeImageAndConfiguration,
	"undo an upgrade":                                         upgradeLastReleaseAndRollBack,
	"change `config` without a restart":                       changeConfigWithoutRestart,
	"apply a changed Secret, certificate or plugin ConfigMap": changeFilesOfTheExample,
	"apply an option that cannot be reloaded":                 changeFixedOption,
	"reload a pod without `reloader.enabled`":                 reloadByHand,
	"change the route password, or turn route TLS on or off":  changeRouteSecurity,
	"grow from one server":                                    growFromOneServer,
	"add servers":                                             addServer,
	"remove a server":                                         removeServer,
	"replace a lost volume":                                   replaceLostVolume,
}

func TestEveryRowOfChangesHasATestInPods(t *testing.T) {
	t.Parallel()
	_, text, _ := strings.Cut(readFile(t, kubernetesPage), "\n### Changes\n")
	text, _, _ = strings.Cut(text, "\n### ")
	_, table, _ := strings.Cut(text, "|---|\n")
	link := regexp.MustCompile(`\[(.*)\]\(.*\)`)
	var rows []string
	for _, row := range regexp.MustCompile(`(?m)^\| (.*?) \|`).FindAllStringSubmatch(table, -1) {
		rows = append(rows, link.ReplaceAllString(row[1], "$1"))
	}
	slices.Sort(rows)
	if tested := slices.Sorted(maps.Keys(changes)); !slices.Equal(rows, tested) {
		t.Errorf("the page has the rows\n%q, and the tests are for\n%q", rows, tested)
	}
}

func TestPodsGoThroughEveryChange(t *testing.T) {
	t.Parallel()
	for row, change := range changes {
		t.Run(row, func(t *testing.T) {
			t.Parallel()
			change(newRelease(t))
		})
	}
}

func changeImageAndConfiguration(r *helmRelease) {
	tr := r.installWithTraffic("")
	r.follow(upgradeChart+" --set-string image.tag=2", awaitRollout)
	if images := r.run("kubectl get pods -o jsonpath={..spec.containers..image}"); strings.Count(images, ":2") != 3 {
		r.t.Errorf("the pods run %s", images)
	}
	r.upgrade("--set config='max_subscriptions: 777'") // which cannot be reloaded
	r.awaitRollout()
	r.awaitVarz(`"max_subscriptions":777`)
	tr.finish()
	r.expectNoAdviceToGiveUp()
}

func upgradeLastReleaseAndRollBack(r *helmRelease) {
	program, oldChart := os.Getenv("TRELLIS_TEST_RELEASED"), os.Getenv("TRELLIS_TEST_RELEASED_CHART")
	r.run(words(filepath.Join(top, rootScript), r.folder+"/released", program))
	r.loadImage("registry.example.com/trellis:released", r.folder+"/released")
	r.save("users.conf")
	r.follow(createUsers)
	r.run("helm install trellis " + quote(oldChart) + " --set configSecret=trellis-users " +
		"--set-literal config='deployments { accounts: [APP] }' " +
		"--set-string image.repository=registry.example.com/trellis,image.tag=released")
	r.awaitRollout()
	js := r.connectAsApp()
	r.run(words(program, "plugin", "deploy", "--server", "nats://app:s3cret@"+r.host(), "--on", "publish",
		"--subjects", "orders.>", "--config", `{"members":["card"]}`, "redact", "examples/guests/redact/redact.wasm"))
	tr := r.startTraffic(js, 3)

	r.t.Log("the chart alone restarts nothing")
	pods := r.podIDs()
	r.upgrade("")
	r.expectSamePods(pods)
	r.follow("helm rollback trellis")
	r.expectSamePods(pods)

	r.t.Log("the chart with the image restarts each pod once, and so does the rollback")
	r.upgrade("--set-string image.tag=1")
	r.awaitRollout()
	tr.awaitProgress()
	r.follow("helm rollback trellis")
	r.awaitRollout()
	images := r.run("kubectl get pods -o jsonpath={..spec.containers..image}")
	if started := strings.Fields(r.run("ls " + r.logs)); len(started) != 9 || strings.Count(images, ":released") != 3 {
		r.t.Errorf("the pods run %s, and these servers have started: %q", images, started)
	}
	expectMasked(r.t, tr.finish())
}

func expectMasked(t *testing.T, orders []numberedOrder) {
	t.Helper()
	if i := slices.IndexFunc(orders, func(o numberedOrder) bool { return o.Card != "***" }); i >= 0 {
		t.Errorf("the transform has missed %+v", orders[i])
	}
}

func changeConfigWithoutRestart(r *helmRelease) {
	tr := r.installWithTraffic("--set config='max_connections: 100'")
	pods := r.podIDs()
	r.upgrade(r.documented("--set reloader.restartOnConfigChange=false") + " --set config='max_connections: 101'")
	r.awaitVarz(`"max_connections":101`)
	r.expectSamePods(pods)

	r.t.Log("the pods also outlast the replacement of their StatefulSet")
	r.follow("kubectl delete statefulset trellis --cascade=orphan", upgradeChart+" --set persistence.size=20Gi")
	r.upgrade("--set config='max_connections: 102'")
	r.awaitVarz(`"max_connections":102`)
	r.expectSamePods(pods)

	r.t.Log("a generated option still restarts them")
	r.upgrade("--set metrics.prefix=nats")
	r.awaitRollout()
	for pod := range strings.Lines(pods) {
		if strings.Contains(r.podIDs(), pod) {
			r.t.Errorf("the pod %s has not restarted", pod)
		}
	}
	tr.finish()
}

func changeFixedOption(r *helmRelease) {
	tr := r.installWithTraffic("")
	r.run("echo 'max_subscriptions: 777' >>users.conf")
	r.reapply(createUsers)
	r.await("kubectl logs trellis-0", r.documented("Failed to reload"))
	r.follow(restartInTurn)
	r.awaitRollout()
	r.awaitVarz(`"max_subscriptions":777`)
	tr.finish()
	r.expectNoAdviceToGiveUp()
}

func reloadByHand(r *helmRelease) {
	tr := r.installWithTraffic("--set reloader.enabled=false")
	r.run("echo 'max_connections: 101' >>users.conf")
	r.reapply(createUsers)
	reload := r.documented("kubectl exec trellis-0 -- trellis config reload --socket /tmp/admin.sock")
	r.await(reload+" && "+r.varzCommand("trellis-0"), `"max_connections":101`) // once the kubelet has updated the file
	if strings.Contains(r.run(r.varzCommand("trellis-1")), `"max_connections":101`) {
		r.t.Error("another pod has reloaded by itself")
	}
	tr.finish()
}

func changeRouteSecurity(r *helmRelease) {
	tr := r.installWithTraffic("")
	makeCertificate(r.t, r.folder, r.podHost("*"))
	r.follow(createTLS)
	r.run("kubectl create secret generic routes --from-literal=password=another")
	for _, change := range []struct {
		values string
		tls    bool
	}{
		{"cluster.passwordSecret=routes,cluster.tls.secretName=trellis-tls", true},
		{"cluster.tls.secretName=", false},
	} {
		r.upgrade("--set " + change.values)
		r.follow(deleteAllPods)
		r.awaitRollout()
		tr.awaitProgress()
		// Only the routes can require TLS here.
		if varz := r.run(r.varzCommand("trellis-0")); strings.Contains(varz, `"tls_required":true`) != change.tls {
			r.t.Errorf("with %s, /varz is %s", change.values, varz)
		}
	}
	tr.finish()
	r.expectNoAdviceToGiveUp()
}

func growFromOneServer(r *helmRelease) {
	r.install("--set replicas=1")
	tr := r.startTraffic(r.connectAsApp(), 1)
	r.upgrade(r.documented("--set replicas=3"))
	r.follow(deleteFirstPod)
	r.awaitRollout()
	tr.awaitProgress()
	r.run("nats --server nats://app:s3cret@" + r.host() + " stream edit ORDERS --replicas 3 --force")
	r.awaitServers(tr, "trellis-0", "trellis-1", "trellis-2")
	tr.finish()
	r.expectNoAdviceToGiveUp()
}

// serversOf returns the sorted servers of a stream, if all of them are current.
func (r *helmRelease) serversOf(js jetstream.JetStream, name string) ([]string, error) {
	stream, err := js.Stream(r.t.Context(), name)
	if err != nil {
		return nil, err
	}
	group := stream.CachedInfo().Cluster
	servers := []string{group.Leader}
	for _, replica := range group.Replicas {
		if !replica.Current {
			return nil, fmt.Errorf("the replica of %s on %s is not current", name, replica.Name)
		}
		servers = append(servers, replica.Name)
	}
	slices.Sort(servers)
	return servers, nil
}

// awaitServers waits until the stream of the traffic is on just these servers.
func (r *helmRelease) awaitServers(tr *traffic, want ...string) {
	r.t.Helper()
	r.until(func() error {
		got, err := r.serversOf(tr.js, trafficStream)
		if err == nil && !slices.Equal(got, want) {
			return fmt.Errorf("the stream is on %q, want %q", got, want)
		}
		return err
	})
}

func addServer(r *helmRelease) {
	tr := r.installWithTraffic("")
	r.upgrade(r.documented("--set replicas=4"))
	r.awaitRollout()
	r.await("kubectl exec trellis-3 -- trellis doctor --socket /tmp/admin.sock", "All is well on 4 servers")
	r.awaitServers(tr, "trellis-0", "trellis-1", "trellis-2")
	tr.finish()
	r.expectNoAdviceToGiveUp()
}

func removeServer(r *helmRelease) {
	tr := r.installWithTraffic("--set replicas=4")
	// The client is connected to the server that it removes.
	admin := "nats --server nats://admin:s3cret2@" + r.podAddress("trellis-3") + " --timeout 30s "
	servers, err := r.serversOf(tr.js, trafficStream)
	if err == nil && !slices.Contains(servers, "trellis-3") {
		r.run(admin + `request '$JS.API.ACCOUNT.STREAM.MOVE.APP.ORDERS' '{"server":"trellis-0"}'`)
		r.awaitServers(tr, "trellis-1", "trellis-2", "trellis-3")
	}
	r.run(admin + `request '$JS.API.SERVER.EVACUATE' '{"peer":"trellis-3"}'`)
	r.awaitServers(tr, "trellis-0", "trellis-1", "trellis-2")
	// nats refuses to remove the meta leader.
	const otherLeader = `"leader":"trellis-0"`
	r.await("curl -sS "+r.podAddress("trellis-3")+":8222/jsz | tr -d ' ' | grep "+quote(otherLeader)+" || "+
		admin+"server cluster step-down --host trellis-0", otherLeader)
	r.run(admin + "server cluster peer-remove --force trellis-3")
	r.upgrade("--set replicas=3")
	r.awaitRollout()
	r.await("kubectl exec trellis-0 -- trellis doctor --socket /tmp/admin.sock", "All is well on 3 servers")
	tr.finish()
	r.expectNoAdviceToGiveUp()
}

// createOnFirstPod creates the stream ONE with one replica on trellis-0, and stores a message in it.
func (r *helmRelease) createOnFirstPod(js jetstream.JetStream) {
	r.t.Helper()
	if _, err := js.CreateStream(r.t.Context(), jetstream.StreamConfig{Name: "ONE"}); err != nil {
		r.t.Fatal(err)
	}
	admin := r.connect("nats://admin:s3cret2@" + r.host()).Conn()
	r.until(func() error {
		servers, err := r.serversOf(js, "ONE")
		if err != nil || slices.Equal(servers, []string{"trellis-0"}) {
			return err
		}
		move := []byte(`{"tags":["trellis-0"]}`)
		_, err = admin.Request("$JS.API.ACCOUNT.STREAM.MOVE.APP.ONE", move, nats.DefaultTimeout)
		return fmt.Errorf("the stream is on %q, and its move returns %v", servers, err)
	})
	if _, err := js.Publish(r.t.Context(), "ONE", nil); err != nil {
		r.t.Fatal(err)
	}
}

func replaceLostVolume(r *helmRelease) {
	const doctor = "kubectl exec trellis-0 -- trellis doctor --socket /tmp/admin.sock"
	tr := r.installWithTraffic("--set config='server_tags: $TRELLIS_SERVER_NAME'")
	loseVolume := func() { r.follow("kubectl delete pvc data-trellis-0 --wait=false", deleteFirstPod) }

	r.t.Log("replicated streams need no operator")
	loseVolume()
	r.awaitRollout()
	r.awaitServers(tr, "trellis-0", "trellis-1", "trellis-2")
	r.expectNoAdviceToGiveUp()

	r.t.Log("a stream with one replica keeps the pod unready")
	r.createOnFirstPod(tr.js)
	loseVolume()
	r.await(r.documented(doctor), "--accept-loss volume:trellis-0")
	if out, err := r.try("kubectl wait --for=condition=Ready pod/trellis-0 --timeout=12s"); err == nil {
		r.t.Errorf("after two probes: %s", out)
	}
	r.follow(doctor + " --accept-loss volume:trellis-0 --yes")
	r.awaitRollout()
	r.until(func() error {
		ack, err := tr.js.Publish(r.t.Context(), "ONE", nil, jetstream.WithMsgID("second"))
		if err == nil && ack.Sequence < 2 {
			r.t.Errorf("the stream continues at %d", ack.Sequence)
		}
		return err
	})
	tr.finish()
}
