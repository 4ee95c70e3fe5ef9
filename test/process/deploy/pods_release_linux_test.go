//go:build integration

package deploy

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Commands of the page that many tests use.
const (
	installChart = "helm install trellis deploy/helm/trellis " +
		"--set-string image.repository=registry.example.com/trellis,image.tag=1"
	upgradeChart   = "helm upgrade trellis deploy/helm/trellis --reuse-values"
	awaitRollout   = "kubectl rollout status statefulset/trellis"
	restartInTurn  = "kubectl rollout restart statefulset/trellis"
	deleteAllPods  = "kubectl delete pod -l app.kubernetes.io/instance=trellis --wait=false"
	deleteFirstPod = "kubectl delete pod trellis-0"
	createUsers    = "kubectl create secret generic trellis-users --from-file=trellis.conf=users.conf"
	createTLS      = "kubectl create secret generic trellis-tls " +
		"--from-file=tls.crt --from-file=tls.key --from-file=ca.crt"
)

var (
	namespaces atomic.Int64 // how many have been made
	loadImages sync.Once
)

// A helmRelease is the release trellis in a namespace of its own, which is the default one of its terminal.
type helmRelease struct {
	*terminal
	namespace string
	logs      string // a folder with the logs of its present and past servers
}

// newRelease makes the namespace. It installs nothing.
func newRelease(t *testing.T) *helmRelease {
	t.Helper()
	r := &helmRelease{terminal: openTerminal(t, "kubernetes"), namespace: fmt.Sprint("test", namespaces.Add(1))}
	loadImages.Do(func() {
		r.loadImage("registry.example.com/trellis:1", imageRoot(t))
		r.run("ctr -n k8s.io images tag registry.example.com/trellis:{1,2}")
	})
	r.run(`cp "$KUBECONFIG" kubeconfig`)
	r.env = []string{"KUBECONFIG=" + filepath.Join(r.folder, "kubeconfig")}
	r.run("kubectl create namespace " + r.namespace + " && kubectl config set-context --current --namespace " +
		r.namespace + " && kubectl label namespace " + r.namespace + " pod-security.kubernetes.io/enforce=restricted")
	r.keepLogs()
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := r.try("kubectl get pods,pvc; kubectl get events | tail -n 15; tail -n 40 " + r.logs + "/*")
			t.Log(out)
		}
		r.run("kubectl delete statefulset --all && kubectl delete pods --all --grace-period=1")
	})
	return r
}

// keepLogs links the servers' logs into a folder, because the kubelet deletes each with its pod.
func (r *helmRelease) keepLogs() {
	r.logs = "/var/log/" + r.namespace
	r.run("mkdir " + r.logs)
	link := func(ctx context.Context) {
		for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
			files, _ := filepath.Glob("/var/log/pods/" + r.namespace + "_*/trellis/*.log") // the pattern is valid
			for _, file := range files {
				name := strings.ReplaceAll(strings.TrimPrefix(file, "/var/log/pods/"), "/", "_")
				_ = os.Link(file, filepath.Join(r.logs, name)) // it exists from the second time on
			}
		}
	}
	var linker sync.WaitGroup
	linker.Go(func() { link(r.t.Context()) })
	r.t.Cleanup(linker.Wait)
}

// expectNoAdviceToGiveUp reads the logs of all servers that the release has had.
func (r *helmRelease) expectNoAdviceToGiveUp() {
	r.t.Helper()
	for line := range strings.Lines(r.run("cat " + r.logs + "/*")) {
		if strings.Contains(line, "--accept-loss") {
			r.t.Errorf("a server logs: %s", line)
		}
	}
}

// save puts a file of the page into the terminal's folder.
func (r *helmRelease) save(name string) { r.run(words("cp", documentedFile(r.t, name), ".")) }

// install installs the chart with the page's users and further flags, and waits for its pods.
func (r *helmRelease) install(flags string) {
	r.t.Helper()
	r.save("users.conf")
	r.follow(createUsers)
	r.run(installChart + " --set configSecret=trellis-users " + flags)
	r.awaitRollout()
}

// installWithTraffic is install with a client that publishes to a stream with three replicas.
func (r *helmRelease) installWithTraffic(flags string) *traffic {
	r.t.Helper()
	r.install(flags)
	return r.startTraffic(r.connectAsApp(), 3)
}

func (r *helmRelease) upgrade(flags string) {
	r.t.Helper()
	r.run(upgradeChart + " " + flags)
}

// awaitRollout also waits for the pods themselves, because the StatefulSet's status lags behind their deletion.
func (r *helmRelease) awaitRollout() {
	r.t.Helper()
	r.follow(awaitRollout)
	r.await("kubectl get pods -o jsonpath='terminating: {.items[*].metadata.deletionTimestamp}.'", "terminating: .")
	r.until(func() error {
		_, err := r.try(`for n in $(seq 0 $(($(kubectl get statefulset trellis -o jsonpath={.spec.replicas}) - 1))); do
			echo pod/trellis-$n; done | xargs kubectl wait --for=condition=Ready --timeout=20s`)
		return err
	})
	r.follow(awaitRollout)
}

// podIDs returns a text that changes when a pod is replaced, or its server is restarted.
func (r *helmRelease) podIDs(names ...string) string {
	r.t.Helper()
	return r.run("kubectl get pods " + strings.Join(names, " ") +
		" --no-headers -o custom-columns=:.metadata.uid,:.status.containerStatuses[0].restartCount")
}

// expectSamePods checks that the StatefulSet has seen the last upgrade, and has restarted no pod since podIDs.
func (r *helmRelease) expectSamePods(before string, names ...string) {
	r.t.Helper()
	r.awaitRollout()
	if now := r.podIDs(names...); now != before {
		r.t.Fatalf("pods have restarted; before:\n%snow:\n%s", before, now)
	}
}

// host is the name of the clients' Service.
func (r *helmRelease) host() string { return "trellis." + r.namespace + ".svc.cluster.local" }

// podHost is the name of a pod, or with "*" the one for which the certificate of the routes is made.
func (r *helmRelease) podHost(pod string) string {
	return pod + ".trellis-headless." + r.namespace + ".svc.cluster.local"
}

// podAddress returns the address of a pod, of which the DNS may still have an old one.
func (r *helmRelease) podAddress(pod string) string {
	r.t.Helper()
	return r.run("kubectl get pod " + pod + " -o jsonpath={.status.podIP}")
}

func (r *helmRelease) connectAsApp(options ...nats.Option) jetstream.JetStream {
	r.t.Helper()
	return r.connect("nats://app:s3cret@"+r.host(), options...)
}

// varzCommand returns a command that prints /varz of a pod without spaces.
func (r *helmRelease) varzCommand(pod string) string {
	r.t.Helper()
	return "curl -sS " + r.podAddress(pod) + ":8222/varz | tr -d ' '"
}

// awaitVarz waits until /varz of each of three pods has a text.
func (r *helmRelease) awaitVarz(text string) {
	r.t.Helper()
	for n := range 3 {
		r.await(r.varzCommand(fmt.Sprint("trellis-", n)), text)
	}
}

// reapply runs a documented "kubectl create" for an object that exists.
func (r *helmRelease) reapply(create string) {
	r.t.Helper()
	r.run(r.documented(create) + " --dry-run=client -o yaml | kubectl replace -f -")
}

// awaitMaintenance waits until pods run without their servers.
func (r *helmRelease) awaitMaintenance(pods ...string) {
	r.t.Helper()
	for _, pod := range pods {
		r.await("kubectl get pod "+pod+" -o jsonpath='{.spec.containers[0].args[1]} {.status.phase}'",
			"maintenance.conf Running")
	}
}
